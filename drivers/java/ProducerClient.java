import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Serves requests with a {@link KafkaProducer}. */
final class ProducerClient extends Client {
    private static final Exception CLOSED = new KafkaException("the producer was closed");

    private final Set<Request> inFlight = ConcurrentHashMap.newKeySet();
    private volatile KafkaProducer<String, String> producer;
    private volatile boolean isClosing;
    private boolean mayRetry;

    @Override
    void handle(Request request) {
        switch (request.op) {
            case "open-producer" -> {
                var serializer = new StringSerializer();
                mayRetry = !"0".equals(request.config.get(ProducerConfig.RETRIES_CONFIG));
                producer = new KafkaProducer<>(request.config, serializer, serializer);
                opened(request, ProducerConfig.configNames());
            }
            case "send" -> send(request);
            case "init-transactions" -> call(request, producer::initTransactions);
            case "begin-transaction" -> call(request, producer::beginTransaction);
            case "send-offsets" -> call(request, () -> sendOffsets(request));
            case "commit-transaction" -> call(request, producer::commitTransaction);
            case "abort-transaction" -> call(request, producer::abortTransaction);
            case "close" -> {
                inFlight.forEach(send -> send.error(Outcome.INFO, CLOSED, Map.of()));
                request.ok(Map.of());
            }
            default -> throw new UnsupportedOperationException(request.op);
        }
    }

    /** An exception propagates and is reported as indeterminate. */
    private static void call(Request request, Runnable call) {
        call.run();
        request.ok(Map.of());
    }

    private void sendOffsets(Request request) {
        producer.sendOffsetsToTransaction(request.offsets(), request.member.groupMetadata());
    }

    private void send(Request request) {
        if (isClosing) {
            request.error(Outcome.FAIL, CLOSED, Map.of());
            return;
        }
        var record =
                new ProducerRecord<>(
                        request.topic,
                        request.partition,
                        request.timestamp,
                        request.key,
                        request.value);
        for (var header : request.headers) {
            String value = header.get(1);
            record.headers().add(header.get(0), value == null ? null : value.getBytes(UTF_8));
        }
        Thread caller = Thread.currentThread();
        inFlight.add(request);
        try {
            producer.send(
                    record,
                    (metadata, error) -> {
                        if (error == null) {
                            request.ok(Map.of("offset", metadata.offset()));
                        } else {
                            failed(request, error, Thread.currentThread() == caller);
                        }
                        inFlight.remove(request);
                    });
        } catch (KafkaException | IllegalStateException error) {
            // Indeterminate, because `send` checks the producer's state after queueing the record.
            request.error(Outcome.INFO, error, Map.of("fatal", true));
        }
    }

    private void failed(Request request, Exception error, boolean isOnCallingThread) {
        Outcome outcome = Outcome.ofSend(error, isOnCallingThread, mayRetry);
        boolean isFatal =
                isOnCallingThread && outcome == Outcome.INFO && !(error instanceof RetriableException);
        request.error(outcome, error, Map.of("fatal", isFatal));
    }

    /** Closes from another thread, which wakes a {@code send} that is waiting for metadata. */
    @Override
    void close(Request request) {
        isClosing = true;
        Runnable close =
                () -> {
                    producer.close(Duration.ZERO);
                    super.close(request);
                };
        new Thread(close, "close").start();
    }
}
