import java.util.List;
import org.apache.kafka.clients.producer.BufferExhaustedException;
import org.apache.kafka.common.InvalidRecordException;
import org.apache.kafka.common.errors.InvalidRequiredAcksException;
import org.apache.kafka.common.errors.InvalidTimestampException;
import org.apache.kafka.common.errors.InvalidTopicException;
import org.apache.kafka.common.errors.NotEnoughReplicasException;
import org.apache.kafka.common.errors.RecordBatchTooLargeException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TopicAuthorizationException;

/**
 * The outcome of an operation, and the table of definite errors.
 *
 * <p>A send's exception describes only its last attempt. An earlier one may have been appended and
 * its response lost, so every exception that is not listed is indeterminate. That includes
 * NotLeaderOrFollowerException, which a deposed leader can return after appending (KAFKA-13574).
 */
enum Outcome {
    OK,
    FAIL,
    INFO;

    /** Errors that would have rejected every attempt. */
    private static final List<Class<?>> PERMANENT =
            List.of(InvalidTopicException.class, InvalidRequiredAcksException.class);

    /** Errors that {@code send} reports on the calling thread, before it queues the record. */
    private static final List<Class<?>> BEFORE_QUEUEING =
            List.of(
                    BufferExhaustedException.class,
                    RecordTooLargeException.class,
                    TimeoutException.class,
                    TopicAuthorizationException.class);

    /** Errors that precede the append, but depend on the ISR, ACLs or configs, which can change. */
    private static final List<Class<?>> BEFORE_APPEND =
            List.of(
                    InvalidRecordException.class,
                    InvalidTimestampException.class,
                    NotEnoughReplicasException.class,
                    RecordBatchTooLargeException.class,
                    RecordTooLargeException.class,
                    TopicAuthorizationException.class);

    static Outcome ofSend(Exception error, boolean isOnCallingThread, boolean mayRetry) {
        Class<?> type = error.getClass();
        boolean isDefinite =
                PERMANENT.contains(type)
                        || (isOnCallingThread && BEFORE_QUEUEING.contains(type))
                        || (!mayRetry && BEFORE_APPEND.contains(type));
        return isDefinite ? FAIL : INFO;
    }

    /** The consumer retries transient errors itself. After others, its position is unknown. */
    static Outcome ofPoll(Exception error) {
        return error instanceof TimeoutException ? FAIL : INFO;
    }
}
