package main

import (
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"highwater/drivers/protocol"
)

func commonOptions(c *protocol.Config) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(c.Take("bootstrap.servers"), ",")...),
		kgo.ClientID(c.Take("client.id")),
		kgo.DialTimeout(c.Duration("socket.connection.setup.timeout.ms")),
		kgo.MetadataMaxAge(c.Duration("metadata.max.age.ms")),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
}

// open creates a client and responds to the open request.
func open(c *protocol.Config, options []kgo.Opt) *kgo.Client {
	kafka, err := kgo.NewClient(options...)
	c.Respond(err)
	return kafka
}
