import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStreamWriter;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * The client driver for kafka-clients. docs/reference/client-protocol.md specifies its input and
 * output.
 */
public final class Driver {
    private static final Gson JSON =
            new GsonBuilder()
                    .setFieldNamingPolicy(FieldNamingPolicy.LOWER_CASE_WITH_UNDERSCORES)
                    .create();

    private final BlockingQueue<Map<String, Object>> responses = new LinkedBlockingQueue<>();
    private final Map<Long, Client> clients = new HashMap<>();

    private Driver() {}

    public static void main(String[] args) throws IOException {
        System.setOut(System.err);
        System.getProperties().putIfAbsent("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        System.getProperties().putIfAbsent("org.slf4j.simpleLogger.showDateTime", "true");
        Thread.setDefaultUncaughtExceptionHandler(
                (thread, error) -> {
                    error.printStackTrace();
                    Runtime.getRuntime().halt(1);
                });
        var driver = new Driver();
        new Thread(driver::writeResponses, "stdout").start();
        var stdin = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = stdin.readLine(); line != null; line = stdin.readLine()) {
            driver.dispatch(JSON.fromJson(line, Request.class));
        }
        System.exit(0);
    }

    private void dispatch(Request request) throws IOException {
        request.responses = responses;
        switch (request.op) {
            case "hello" -> request.ok(Map.of("driver", handshake()));
            case "open-producer" -> open(new ProducerClient(), request);
            case "open-consumer" -> open(new ConsumerClient(), request);
            case "open-share-consumer" -> open(newShareClient(), request);
            case "send-offsets" -> {
                request.member = (ConsumerClient) clients.get(request.consumer);
                clients.get(request.client).submit(request);
            }
            case "close" -> clients.remove(request.client).close(request);
            default -> clients.get(request.client).submit(request);
        }
    }

    private void open(Client client, Request request) {
        clients.put(request.client, client);
        client.submit(request);
    }

    /** Uses reflection, because the class is absent from builds for older releases. */
    private static Client newShareClient() {
        try {
            return (Client) Class.forName("ShareClient").getDeclaredConstructor().newInstance();
        } catch (ReflectiveOperationException error) {
            throw new IllegalStateException("this release has no share consumer", error);
        }
    }

    private static Map<String, Object> handshake() throws IOException {
        var build = new Properties();
        try (var file = Driver.class.getResourceAsStream("/kafka/kafka-version.properties")) {
            build.load(file);
        }
        var features = new ArrayList<>(List.of("producer", "consumer", "transactions", "records"));
        if (Driver.class.getResource("/ShareClient.class") != null) {
            features.add("share");
        }
        return Map.of(
                "protocol", 1,
                "name", "kafka-clients",
                "version", build.getProperty("version"),
                "config_names", "java",
                "features", features);
    }

    /** Flushes only when idle, so that the responses for one batch share a system call. */
    private void writeResponses() {
        var stream = new FileOutputStream(FileDescriptor.out);
        try (var stdout = new BufferedWriter(new OutputStreamWriter(stream, UTF_8))) {
            while (true) {
                stdout.write(JSON.toJson(responses.take()));
                stdout.write('\n');
                if (responses.isEmpty()) {
                    stdout.flush();
                }
            }
        } catch (IOException | InterruptedException error) {
            throw new IllegalStateException("cannot write to stdout", error);
        }
    }
}
