package main

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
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

func openProducer(r request) *producer {
	c := &config{unused: r.Config}
	options := append(c.commonOptions(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(math.MaxInt32), // The rig limits in-flight sends.
		kgo.RequiredAcks(choose(c, "acks", acks)),
		kgo.ProducerBatchCompression(choose(c, "compression.type", codecs)),
		kgo.ProducerLinger(c.duration("linger.ms")),
		kgo.ProduceRequestTimeout(c.duration("request.timeout.ms")),
		kgo.RecordDeliveryTimeout(c.duration("delivery.timeout.ms")),
	)
	if c.take("enable.idempotence") == "false" {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RecordRetries(c.number("retries")))
	}
	return &producer{kafka: c.open(r, options)}
}

func (p *producer) handle(r request) {
	if r.Op == "close" {
		go func() {
			p.kafka.Close()
			p.inFlight.Wait()
			r.respond(object{}, nil)
		}()
		return
	}
	record := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: toBytes(r.Key), Value: toBytes(r.Value)}
	record.Timestamp = time.UnixMilli(r.Timestamp)
	for _, header := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: *header[0], Value: toBytes(header[1])})
	}
	p.inFlight.Add(1)
	p.kafka.Produce(context.Background(), record, func(record *kgo.Record, err error) {
		r.respond(object{"offset": record.Offset}, err)
		p.inFlight.Done()
	})
}

func toBytes(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}
