package mutant;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The part of the named regressions that runs in the broker. It has no nested classes, because
 * only this class is copied into the jars.
 */
public final class Hit {
    private static final long LOG_INTERVAL_NS = 1_000_000_000L;
    private static final List<String> ENABLED = List.of(System.getProperty("mutants", "").split("\\+"));
    private static final Map<String, Long> LOGGED_AT = new ConcurrentHashMap<>();
    private static final Map<Object, String> TOPIC_NAMES = new ConcurrentHashMap<>();

    private Hit() {}

    /** Returns true if {@code -Dmutants=NAME+NAME} names the regression. */
    public static boolean isEnabled(String regression) {
        return ENABLED.contains(regression);
    }

    /** Records a topic's name, because the controller's decisions know only its ID. */
    public static void nameTopic(Object topicId, String name) {
        TOPIC_NAMES.put(topicId, name);
    }

    public static String partition(Object topicId, int index) {
        return TOPIC_NAMES.getOrDefault(topicId, topicId.toString()) + "-" + index;
    }

    /**
     * Logs that a regression behaved differently from Kafka. Some do so on every request, so each
     * partition gets at most one line a second.
     */
    public static void log(String regression, Object partition) {
        String subject = regression + " " + partition;
        long now = System.nanoTime();
        Long last = LOGGED_AT.get(subject);
        if (last == null || now - last >= LOG_INTERVAL_NS) {
            LOGGED_AT.put(subject, now);
            System.err.println("MUTANT " + subject + " at " + Instant.now());
        }
    }
}
