import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A producer or consumer. It handles requests in order, on its own thread because calls block. */
abstract class Client {
    private final ExecutorService thread = Executors.newSingleThreadExecutor();

    abstract void handle(Request request);

    final void submit(Request request) {
        thread.execute(
                () -> {
                    try {
                        handle(request);
                    } catch (RuntimeException error) {
                        request.error(Outcome.INFO, error, Map.of());
                    }
                });
    }

    void close(Request request) {
        submit(request);
        thread.shutdown();
    }

    static void opened(Request request, Set<String> knownConfigs) {
        var ignored = request.config.keySet().stream().filter(name -> !knownConfigs.contains(name));
        request.ok(Map.of("ignored", ignored.toList()));
    }
}
