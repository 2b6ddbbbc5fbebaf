package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"highwater/drivers/protocol"
)

type offsets = map[string]map[int32]kgo.Offset

var isolationLevels = map[string]kgo.IsolationLevel{
	"read_committed":   kgo.ReadCommitted(),
	"read_uncommitted": kgo.ReadUncommitted(),
}

type consumer struct {
	group                 string
	options, groupOptions []kgo.Opt
	admin                 *kadm.Client // Commits and fetches offsets without joining the group.
	kafka                 *kgo.Client  // Nil until the first assign or subscribe.
	topics                []string
	fromBeginning         bool
	requests              chan request

	lock         sync.Mutex // Guards the fields that rebalance callbacks use.
	rebalances   []object
	everAssigned map[partition]bool
}

func openConsumer(r request) protocol.Client {
	cfg := protocol.NewConfig(r)
	c := &consumer{group: cfg.Take("group.id"), requests: make(chan request, 8), everAssigned: map[partition]bool{}}
	reset := map[string]kgo.Offset{"none": kgo.NoResetOffset().AtStart()}
	c.options = append(commonOptions(cfg),
		kgo.ConsumeResetOffset(protocol.Choose(cfg, "auto.offset.reset", reset)),
		kgo.FetchIsolationLevel(protocol.Choose(cfg, "isolation.level", isolationLevels)),
		kgo.FetchMinBytes(int32(cfg.Number("fetch.min.bytes"))),
		kgo.FetchMaxWait(max(cfg.Duration("fetch.max.wait.ms"), 10*time.Millisecond)), // The library's minimum.
	)
	c.groupOptions = []kgo.Opt{
		kgo.ConsumerGroup(c.group),
		protocol.Choose(cfg, "enable.auto.commit", map[string]kgo.Opt{"false": kgo.DisableAutoCommit()}),
		kgo.Balancers(kgo.RangeBalancer()),
		kgo.AdjustFetchOffsetsFn(c.onAssigned),
		kgo.OnPartitionsRevoked(c.onRevoked),
		kgo.OnPartitionsLost(c.onRevoked),
	}
	if r.Config["session.timeout.ms"] == "" { // The rig omits both with group.protocol=consumer.
		r.Config["session.timeout.ms"], r.Config["heartbeat.interval.ms"] = "6000", "1500"
	}
	c.groupOptions = append(c.groupOptions,
		kgo.SessionTimeout(cfg.Duration("session.timeout.ms")),
		kgo.HeartbeatInterval(cfg.Duration("heartbeat.interval.ms")),
	)
	if id := cfg.Take("group.instance.id"); id != "" {
		c.groupOptions = append(c.groupOptions, kgo.InstanceID(id))
	}
	c.admin = kadm.NewClient(open(cfg, c.options))
	go c.serve()
	return c
}

func (c *consumer) Handle(r request) { c.requests <- r }

func (c *consumer) serve() {
	for r := range c.requests {
		switch r.Op {
		case "assign":
			r.Respond(object{}, c.assign(r))
		case "subscribe":
			r.Respond(object{}, c.subscribe(r))
		case "poll":
			r.Respond(c.poll(r))
		case "commit":
			c.commit(r)
		case "committed":
			r.Respond(c.committed(r))
		case "close":
			if c.kafka != nil {
				c.kafka.Close()
			}
			c.admin.Close()
			r.Respond(object{}, nil)
			return
		}
	}
}

func (c *consumer) assign(r request) (err error) {
	starts := offsets{}
	for _, p := range r.Partitions {
		// Like the protocol, At takes -2 for the log start and -1 for the end.
		put(starts, p, kgo.NoResetOffset().At(p.Offset))
	}
	if c.kafka != nil {
		go c.kafka.Close()
	}
	c.kafka, err = kgo.NewClient(append(slices.Clip(c.options), kgo.ConsumePartitions(starts))...)
	return err
}

func (c *consumer) subscribe(r request) (err error) {
	if c.kafka == nil {
		c.fromBeginning = r.FromBeginning
		c.kafka, err = kgo.NewClient(append(slices.Concat(c.options, c.groupOptions), kgo.ConsumeTopics(r.Topics...))...)
	} else {
		isKept := func(topic string) bool { return slices.Contains(r.Topics, topic) }
		c.kafka.AddConsumeTopics(r.Topics...)
		c.kafka.PurgeTopicsFromConsuming(slices.DeleteFunc(c.topics, isKept)...)
	}
	c.topics = r.Topics
	return err
}

// onAssigned runs before the first fetch, so no record precedes the report of its assignment.
func (c *consumer) onAssigned(_ context.Context, starts offsets) (offsets, error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	var assigned []partition
	for topic, partitions := range starts {
		for index := range partitions {
			p := partition{Topic: topic, Partition: index}
			if c.fromBeginning && !c.everAssigned[p] {
				partitions[index] = kgo.NoResetOffset().AtStart()
			}
			c.everAssigned[p] = true
			assigned = append(assigned, p)
		}
	}
	c.rebalances = append(c.rebalances, object{"assigned": assigned})
	return starts, nil
}

func (c *consumer) onRevoked(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
	c.lock.Lock()
	defer c.lock.Unlock()
	var revoked []partition
	for topic, partitions := range topics {
		for _, index := range partitions {
			revoked = append(revoked, partition{Topic: topic, Partition: index})
		}
	}
	c.rebalances = append(c.rebalances, object{"revoked": revoked})
}

func (c *consumer) poll(r request) (object, error) {
	ctx, cancel := withTimeout(r)
	defer cancel()
	fetches := c.kafka.PollRecords(ctx, r.MaxRecords)
	for _, failed := range fetches.Errors() {
		var rejoining *kgo.ErrGroupSession
		if !errors.Is(failed.Err, context.DeadlineExceeded) && !errors.As(failed.Err, &rejoining) {
			return object{}, failed.Err
		}
	}
	var records []object
	for _, it := range fetches.Records() {
		records = append(records, consumed(it))
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	response := object{"records": records, "rebalances": c.rebalances}
	c.rebalances = nil
	return response, nil
}

func consumed(record *kgo.Record) object {
	var headers [][2]*string
	for _, header := range record.Headers {
		headers = append(headers, [2]*string{&header.Key, toText(header.Value)})
	}
	timestampType := "CreateTime"
	if record.Attrs.TimestampType() > 0 {
		timestampType = "LogAppendTime"
	}
	return object{
		"topic": record.Topic, "partition": record.Partition, "offset": record.Offset,
		"key": toText(record.Key), "value": toText(record.Value), "headers": headers,
		"timestamp": record.Timestamp.UnixMilli(), "timestamp_type": timestampType,
	}
}

func toText(bytes []byte) *string {
	if bytes == nil {
		return nil
	}
	text := string(bytes)
	return &text
}

func (c *consumer) commit(r request) {
	var next kadm.Offsets
	ofMember := map[string]map[int32]kgo.EpochOffset{}
	for _, p := range r.Partitions {
		next.AddOffset(p.Topic, p.Partition, p.Offset, -1)
		put(ofMember, p, kgo.EpochOffset{Epoch: -1, Offset: p.Offset})
	}
	if c.topics == nil {
		go func() { r.Respond(object{}, c.admin.CommitAllOffsets(context.Background(), c.group, next)) }()
		return
	}
	go c.kafka.CommitOffsetsSync(context.Background(), ofMember,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
			if err == nil {
				err = commitError(response, len(r.Partitions))
			}
			r.Respond(object{}, err)
		})
}

func commitError(response *kmsg.OffsetCommitResponse, expected int) error {
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
			expected--
		}
	}
	if expected > 0 {
		return errors.New("some partitions were not committed")
	}
	return nil
}

func (c *consumer) committed(r request) (object, error) {
	ctx, cancel := withTimeout(r)
	defer cancel()
	found, err := c.admin.FetchOffsets(ctx, c.group)
	var partitions []partition
	for _, p := range r.Partitions {
		if offset, ok := found.Lookup(p.Topic, p.Partition); ok {
			partitions = append(partitions, partition{Topic: p.Topic, Partition: p.Partition, Offset: offset.At})
		}
	}
	return object{"partitions": partitions}, errors.Join(err, found.Error())
}

func withTimeout(r request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Duration(r.TimeoutMs)*time.Millisecond)
}

func put[T any](topics map[string]map[int32]T, p partition, value T) {
	if topics[p.Topic] == nil {
		topics[p.Topic] = map[int32]T{}
	}
	topics[p.Topic][p.Partition] = value
}
