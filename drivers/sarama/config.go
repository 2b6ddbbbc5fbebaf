package main

import (
	"github.com/IBM/sarama"

	"highwater/drivers/protocol"
)

// defaultRetries stands for "until the delivery timeout". sarama has no such timeout, and
// allocates memory for each possible retry.
const defaultRetries = "1000"

var acks = map[string]sarama.RequiredAcks{"0": sarama.NoResponse, "1": sarama.WaitForLocal, "all": sarama.WaitForAll}

var codecs = map[string]sarama.CompressionCodec{
	"none":   sarama.CompressionNone,
	"gzip":   sarama.CompressionGZIP,
	"snappy": sarama.CompressionSnappy,
	"lz4":    sarama.CompressionLZ4,
	"zstd":   sarama.CompressionZSTD,
}

func producerConfig(c *protocol.Config) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = c.Take("client.id")
	config.Metadata.Full = false // Otherwise NewClient blocks until a broker responds.
	config.Metadata.AllowAutoTopicCreation = false
	config.Metadata.RefreshFrequency = c.Duration("metadata.max.age.ms")
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = protocol.Choose(c, "acks", acks)
	config.Producer.Compression = protocol.Choose(c, "compression.type", codecs)
	config.Producer.Idempotent = c.Take("enable.idempotence") == "true"
	config.Producer.Flush.Frequency = c.Duration("linger.ms")
	config.Producer.Retry.Max = c.Number("retries")
	config.Producer.Timeout = c.Duration("request.timeout.ms")
	config.Net.MaxOpenRequests = c.Number("max.in.flight.requests.per.connection")
	config.Net.DialTimeout = c.Duration("socket.connection.setup.timeout.ms")
	config.Net.ReadTimeout = 2 * config.Producer.Timeout
	config.Net.WriteTimeout = config.Net.ReadTimeout
	return config
}
