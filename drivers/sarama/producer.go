package main

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"highwater/drivers/protocol"
)

type producer struct {
	client sarama.Client
	async  sarama.AsyncProducer // Nil until start succeeds. Only feed uses it.

	lock    sync.Mutex
	changed *sync.Cond
	queue   []protocol.Request          // Sends that the library has not accepted yet.
	pending map[uint64]protocol.Request // Sends without a response, by ID.
	closed  bool
}

func openProducer(r protocol.Request) protocol.Client {
	if r.Config["retries"] == "" {
		r.Config["retries"] = defaultRetries
	}
	c := protocol.NewConfig(r)
	client, err := sarama.NewClient(strings.Split(c.Take("bootstrap.servers"), ","), producerConfig(c))
	c.Respond(err)
	p := &producer{client: client, pending: map[uint64]protocol.Request{}}
	p.changed = sync.NewCond(&p.lock)
	if err == nil {
		go p.feed()
	}
	return p
}

func (p *producer) Handle(r protocol.Request) {
	p.lock.Lock()
	defer p.lock.Unlock()
	defer p.changed.Signal()
	if r.Op == "send" {
		p.pending[r.ID] = r
		p.queue = append(p.queue, r)
		return
	}
	p.closed = true
	for _, send := range p.pending {
		send.Respond(protocol.Object{}, errors.New("closed"))
	}
	clear(p.pending)
	if p.client != nil {
		// Closing only the AsyncProducer would flush it. Without its client, its retries fail.
		go p.client.Close()
	}
	r.Respond(protocol.Object{}, nil)
}

// feed passes the sends to the library in order, which can block.
func (p *producer) feed() {
	for r, ok := p.next(); ok; r, ok = p.next() {
		if err := p.start(); err != nil {
			p.complete(r.ID, -1, err)
		} else {
			p.async.Input() <- message(r)
		}
	}
	if p.async != nil {
		p.async.AsyncClose()
	}
}

// next waits for a send. It returns false once the producer is closed.
func (p *producer) next() (r protocol.Request, ok bool) {
	p.lock.Lock()
	defer p.lock.Unlock()
	for len(p.queue) == 0 && !p.closed {
		p.changed.Wait()
	}
	if !p.closed {
		r, p.queue = p.queue[0], p.queue[1:]
	}
	return r, !p.closed
}

// start creates the AsyncProducer on first use, because an idempotent one needs a reachable broker.
func (p *producer) start() error {
	if p.async != nil {
		return nil
	}
	async, err := sarama.NewAsyncProducerFromClient(p.client)
	if err != nil {
		return err
	}
	p.async = async
	go func() {
		for sent := range async.Successes() {
			p.complete(sent.Metadata.(uint64), sent.Offset, nil)
		}
	}()
	go func() {
		for failed := range async.Errors() {
			p.complete(failed.Msg.Metadata.(uint64), -1, failed.Err)
		}
	}()
	return nil
}

func (p *producer) complete(id uint64, offset int64, err error) {
	p.lock.Lock()
	defer p.lock.Unlock()
	if r, ok := p.pending[id]; ok {
		delete(p.pending, id)
		r.Respond(protocol.Object{"offset": offset}, named(err))
	}
}

func message(r protocol.Request) *sarama.ProducerMessage {
	message := &sarama.ProducerMessage{
		Topic:     r.Topic,
		Partition: r.Partition,
		Key:       sarama.ByteEncoder(protocol.Bytes(r.Key)),
		Value:     sarama.ByteEncoder(protocol.Bytes(r.Value)),
		Timestamp: time.UnixMilli(r.Timestamp),
		Metadata:  r.ID,
		Offset:    -1, // DUPLICATE_SEQUENCE_NUMBER is a success that leaves the offset unchanged.
	}
	for _, header := range r.Headers {
		message.Headers = append(message.Headers, sarama.RecordHeader{Key: []byte(*header[0]), Value: protocol.Bytes(header[1])})
	}
	return message
}
