import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/** Numbers each customer's orders: order 17 becomes {@code count=3 order=17}. */
public final class OrderCounter {
    private OrderCounter() {}

    /** Takes the bootstrap servers, the state directory and the processing guarantee. */
    public static void main(String[] args) {
        var config = new Properties();
        config.put("application.id", "order-counter");
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("processing.guarantee", args[2]);
        config.put("commit.interval.ms", 2000);
        // Short timeouts, so that the application recovers from each fault before the next.
        config.put("session.timeout.ms", 6000);
        config.put("heartbeat.interval.ms", 1000);
        config.put("request.timeout.ms", 5000);

        var text = Serdes.String();
        var store = Materialized.<String, String>as(Stores.inMemoryKeyValueStore("latest-orders"))
                .withKeySerde(text)
                .withValueSerde(text)
                .withCachingDisabled(); // A cache would merge a customer's consecutive results.
        var builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(text, text))
                .groupByKey()
                .aggregate(() -> "count=0 ", (customer, order, previous) -> next(previous, order), store)
                .toStream()
                .to("counted-orders", Produced.with(text, text));

        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> StreamThreadExceptionResponse.REPLACE_THREAD);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static String next(String previous, String order) {
        long count = Long.parseLong(previous.split("[= ]")[1]) + 1;
        return "count=" + count + " order=" + order;
    }
}
