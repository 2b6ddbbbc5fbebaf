package main

import (
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/eapache/go-resiliency/breaker"
)

// names maps the errors of sends to the names that the rig classifies. sarama's messages lack them.
var names = []struct {
	err  error
	name string
}{
	{sarama.ErrOutOfBrokers, "network"},
	{sarama.ErrNotConnected, "network"},
	{breaker.ErrBreakerOpen, "network"},
	{sarama.ErrBrokerNotFound, "BROKER_NOT_AVAILABLE"},
	{sarama.ErrInvalidPartition, "UNKNOWN_TOPIC_OR_PARTITION"},
	{sarama.ErrShuttingDown, "closed"},
	{sarama.ErrUnknown, "UNKNOWN_SERVER_ERROR"},
	{sarama.ErrInvalidMessage, "CORRUPT_MESSAGE"},
	{sarama.ErrUnknownTopicOrPartition, "UNKNOWN_TOPIC_OR_PARTITION"},
	{sarama.ErrLeaderNotAvailable, "LEADER_NOT_AVAILABLE"},
	{sarama.ErrNotLeaderForPartition, "NOT_LEADER_OR_FOLLOWER"},
	{sarama.ErrRequestTimedOut, "REQUEST_TIMED_OUT"},
	{sarama.ErrBrokerNotAvailable, "BROKER_NOT_AVAILABLE"},
	{sarama.ErrReplicaNotAvailable, "REPLICA_NOT_AVAILABLE"},
	{sarama.ErrMessageSizeTooLarge, "MESSAGE_TOO_LARGE"},
	{sarama.ErrOffsetsLoadInProgress, "COORDINATOR_LOAD_IN_PROGRESS"},
	{sarama.ErrConsumerCoordinatorNotAvailable, "COORDINATOR_NOT_AVAILABLE"},
	{sarama.ErrNotCoordinatorForConsumer, "NOT_COORDINATOR"},
	{sarama.ErrMessageSetSizeTooLarge, "RECORD_LIST_TOO_LARGE"},
	{sarama.ErrNotEnoughReplicas, "NOT_ENOUGH_REPLICAS"},
	{sarama.ErrNotEnoughReplicasAfterAppend, "NOT_ENOUGH_REPLICAS_AFTER_APPEND"},
	{sarama.ErrInvalidTimestamp, "INVALID_TIMESTAMP"},
	{sarama.ErrOutOfOrderSequenceNumber, "OUT_OF_ORDER_SEQUENCE_NUMBER"},
	{sarama.ErrInvalidProducerEpoch, "INVALID_PRODUCER_EPOCH"},
	{sarama.ErrKafkaStorageError, "KAFKA_STORAGE_ERROR"},
	{sarama.ErrUnknownProducerID, "UNKNOWN_PRODUCER_ID"},
	{sarama.ErrInvalidRecord, "INVALID_RECORD"},
}

// named prefixes an error with its name. The rig recognizes Go's network errors without one.
func named(err error) error {
	for _, known := range names {
		if errors.Is(err, known.err) {
			return fmt.Errorf("%s: %w", known.name, err)
		}
	}
	return err
}
