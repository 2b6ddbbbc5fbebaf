package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// config holds the Java configs that have not been converted to options yet.
type config struct {
	unused map[string]string
	err    error
}

func (c *config) take(name string) string {
	defer delete(c.unused, name)
	return c.unused[name]
}

func (c *config) number(name string) int {
	number, err := strconv.Atoi(c.take(name))
	if err != nil {
		c.err = fmt.Errorf("%s: %w", name, err)
	}
	return number
}

func (c *config) duration(name string) time.Duration {
	return time.Duration(c.number(name)) * time.Millisecond
}

func choose[T any](c *config, name string, choices map[string]T) T {
	value := c.take(name)
	choice, ok := choices[value]
	if !ok {
		c.err = fmt.Errorf("%s: unsupported value %q", name, value)
	}
	return choice
}

func (c *config) commonOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(c.take("bootstrap.servers"), ",")...),
		kgo.ClientID(c.take("client.id")),
		kgo.DialTimeout(c.duration("socket.connection.setup.timeout.ms")),
		kgo.MetadataMaxAge(c.duration("metadata.max.age.ms")),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
}

// open creates a client and responds to r with the configs that were not used.
func (c *config) open(r request, options []kgo.Opt) *kgo.Client {
	kafka, err := kgo.NewClient(options...)
	r.respond(object{"ignored": slices.Sorted(maps.Keys(c.unused))}, errors.Join(c.err, err))
	return kafka
}
