import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.NoOffsetForPartitionException;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Serves requests with a {@link KafkaConsumer}. */
final class ConsumerClient extends Client implements ConsumerRebalanceListener {
    private static final long EARLIEST = -2;
    private static final long LATEST = -1;

    private record Consumed(
            String topic,
            int partition,
            long offset,
            String key,
            String value,
            List<List<String>> headers,
            long timestamp,
            String timestampType) {}

    private final List<Map<String, ?>> rebalances = new ArrayList<>();
    private final Set<TopicPartition> everAssigned = new HashSet<>();
    private volatile KafkaConsumer<String, String> consumer;
    private boolean fromBeginning;

    @Override
    void handle(Request request) {
        switch (request.op) {
            case "open-consumer" -> {
                var deserializer = new StringDeserializer();
                consumer = new KafkaConsumer<>(request.config, deserializer, deserializer);
                opened(request, ConsumerConfig.configNames());
            }
            case "subscribe" -> {
                fromBeginning = request.fromBeginning;
                consumer.subscribe(request.topics, this);
                request.ok(Map.of());
            }
            case "assign" -> assign(request);
            case "poll" -> poll(request);
            case "commit" -> commit(request);
            case "committed" -> committed(request);
            case "close" -> {
                consumer.close();
                request.ok(Map.of());
            }
            default -> throw new UnsupportedOperationException(request.op);
        }
    }

    private void assign(Request request) {
        consumer.assign(ids(request));
        for (var start : request.partitions) {
            if (start.offset() == EARLIEST) {
                consumer.seekToBeginning(List.of(start.id()));
            } else if (start.offset() == LATEST) {
                consumer.seekToEnd(List.of(start.id()));
            } else {
                consumer.seek(start.id(), start.offset());
            }
        }
        request.ok(Map.of());
    }

    private void poll(Request request) {
        var records = new ArrayList<Consumed>();
        try {
            for (var record : consumer.poll(Duration.ofMillis(request.timeoutMs))) {
                records.add(consumed(record));
            }
        } catch (NoOffsetForPartitionException error) {
            // auto.offset.reset=earliest would also do this, but it would hide log truncation.
            var assigned = error.partitions().stream().filter(consumer.assignment()::contains);
            assigned.forEach(partition -> consumer.seekToBeginning(List.of(partition)));
        } catch (KafkaException error) {
            request.error(Outcome.ofPoll(error), error, Map.of("rebalances", takeRebalances()));
            return;
        }
        request.ok(Map.of("records", records, "rebalances", takeRebalances()));
    }

    private static Consumed consumed(ConsumerRecord<String, String> record) {
        var headers = new ArrayList<List<String>>();
        for (var header : record.headers()) {
            String value = header.value() == null ? null : new String(header.value(), UTF_8);
            headers.add(Arrays.asList(header.key(), value));
        }
        boolean isAppendTime = record.timestampType() == TimestampType.LOG_APPEND_TIME;
        return new Consumed(
                record.topic(),
                record.partition(),
                record.offset(),
                record.key(),
                record.value(),
                headers,
                record.timestamp(),
                isAppendTime ? "LogAppendTime" : "CreateTime");
    }

    private void commit(Request request) {
        consumer.commitAsync(
                request.offsets(),
                (committed, error) -> {
                    if (error == null) {
                        request.ok(Map.of());
                    } else {
                        request.error(Outcome.INFO, error, Map.of());
                    }
                });
    }

    private void committed(Request request) {
        var found = consumer.committed(ids(request), Duration.ofMillis(request.timeoutMs));
        var partitions =
                found.entrySet().stream()
                        .filter(it -> it.getValue() != null)
                        .map(it -> Request.Partition.of(it.getKey(), it.getValue().offset()));
        request.ok(Map.of("partitions", partitions.toList()));
    }

    /** Called on a producer's thread. The rig sends this consumer no request meanwhile. */
    ConsumerGroupMetadata groupMetadata() {
        return consumer.groupMetadata();
    }

    private static Set<TopicPartition> ids(Request request) {
        return new HashSet<>(request.partitions.stream().map(Request.Partition::id).toList());
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        addRebalance("assigned", partitions);
        for (var partition : partitions) {
            if (everAssigned.add(partition) && fromBeginning) {
                consumer.seekToBeginning(List.of(partition));
            }
        }
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        addRebalance("revoked", partitions);
    }

    private void addRebalance(String change, Collection<TopicPartition> partitions) {
        var listed = partitions.stream().map(id -> Request.Partition.of(id, null));
        rebalances.add(Map.of(change, listed.toList()));
    }

    private List<Map<String, ?>> takeRebalances() {
        var taken = List.copyOf(rebalances);
        rebalances.clear();
        return taken;
    }
}
