package mutant;

import java.util.List;

/**
 * A change of Kafka that removes or weakens one safety check.
 *
 * @param origin the KIP or issue that concerns the check, or "-"
 * @param rule what the check guarantees
 * @param schedule faults that turn the change into harm, with replicas A, B and C and
 *     min.insync.replicas=2; model-labelled, and not run as written
 */
record Regression(String name, String origin, String rule, String schedule, List<Edit> edits) {
    Regression(String name, String origin, String rule, String schedule, Edit... edits) {
        this(name, origin, rule, schedule, List.of(edits));
    }
}
