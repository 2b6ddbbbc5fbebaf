package main

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"highwater/drivers/protocol"
)

var acks = map[string]kgo.Acks{"0": kgo.NoAck(), "1": kgo.LeaderAck(), "all": kgo.AllISRAcks()}

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

type producer struct {
	kafka    *kgo.Client
	inFlight sync.WaitGroup
}

func openProducer(r request) protocol.Client {
	c := protocol.NewConfig(r)
	options := append(commonOptions(c),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(math.MaxInt32), // The rig limits in-flight sends.
		kgo.RequiredAcks(protocol.Choose(c, "acks", acks)),
		kgo.ProducerBatchCompression(protocol.Choose(c, "compression.type", codecs)),
		kgo.ProducerLinger(c.Duration("linger.ms")),
		kgo.ProduceRequestTimeout(c.Duration("request.timeout.ms")),
		kgo.RecordDeliveryTimeout(c.Duration("delivery.timeout.ms")),
	)
	if c.Take("enable.idempotence") == "false" {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RecordRetries(c.Number("retries")))
	}
	return &producer{kafka: open(c, options)}
}

func (p *producer) Handle(r request) {
	if r.Op == "close" {
		go func() {
			p.kafka.Close()
			p.inFlight.Wait()
			r.Respond(object{}, nil)
		}()
		return
	}
	record := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: protocol.Bytes(r.Key), Value: protocol.Bytes(r.Value)}
	record.Timestamp = time.UnixMilli(r.Timestamp)
	for _, header := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: *header[0], Value: protocol.Bytes(header[1])})
	}
	p.inFlight.Add(1)
	p.kafka.Produce(context.Background(), record, func(record *kgo.Record, err error) {
		r.Respond(object{"offset": record.Offset}, err)
		p.inFlight.Done()
	})
}
