use super::*;

#[test]
fn exports_quotes_comments_and_references_are_read() {
    let text = "# KAFKA_NUM_IO_THREADS=9\nISR=1\nexport KAFKA_MIN_INSYNC_REPLICAS=\"${ISR}\" # low\n\
                KAFKA_OPTS='-Da=1\nKAFKA_NUM_PARTITIONS=9'\nKAFKA_CFG_NUM_IO_THREADS = '4'\n\
                export KAFKA_CFG_NUM_IO_THREADS\nKAFKA_LOG_RETENTION_HOURS=";
    let file = parsed(Scope::System, text).unwrap();
    assert_eq!(citations(&file), ["min.insync.replicas=1 (f:3)", "num.io.threads=4 (f:6)"]);
    assert_reports(&file, "min.insync.replicas=1 is from $ISR (f:2)");
    assert_reports(&file, "(it configures the image or the JVM): KAFKA_OPTS");
    assert_reports(&file, "(it has no value): log.retention.hours");
}

#[test]
fn two_underscores_are_an_underscore_and_three_a_dash() {
    let file = parsed(Scope::System, "KAFKA_VENDOR_A__B___C_D=1").unwrap();
    assert_reports(&file, ": vendor.a_b-c.d");
}

#[test]
fn later_line_wins_unless_it_has_the_other_prefix_and_another_value() {
    let text = |second| format!("KAFKA_NUM_IO_THREADS=2\nKAFKA_{second}");
    assert_eq!(cited(Scope::System, &text("NUM_IO_THREADS=3")), ["num.io.threads=3 (f:2)"]);
    assert_eq!(cited(Scope::System, &text("CFG_NUM_IO_THREADS=2")), ["num.io.threads=2 (f:2)"]);
    let conflict = parsed(Scope::System, &text("CFG_NUM_IO_THREADS=3"));
    assert_rejected(conflict, "f:2 and f:1 give num.io.threads different values");
}

#[test]
fn mistake_is_rejected_with_its_line() {
    for (scope, text, expected) in [
        (Scope::System, "KAFKA_A=1\nKAFKA_B 7391", "f:2: expected NAME=VALUE"),
        (Scope::System, "KAFKA_A=\"7391", "f:1: the value of KAFKA_A has an unclosed quote"),
        (Scope::System, "KAFKA_MIN_IN_SYNC_REPLICAS=1", "f:1: unknown broker config"),
        (Scope::Producer, "KAFKA_ACKS=1", "f is an env file, which only --system-config reads"),
    ] {
        assert_rejected(parsed(scope, text), expected);
    }
}

#[test]
fn credentials_are_not_stored_under_any_name() {
    let text = "KAFKA_SSL_KEY_PASSWORD=7391\nPIN=7391\nKAFKA_VENDOR_PIN=$PIN\nKAFKA_OPTS=-Dp=7391\n\
                MIIE7391\nab_7391Cd==\nKAFKA_NUM_IO_THREADS=2";
    let file = parsed(Scope::System, text).unwrap();
    assert_eq!((file.applied.len(), file.not_applied.len()), (1, 6));
    assert!(!format!("{file:?}").contains("7391"), "{file:?}");
}

#[test]
fn node_of_bitnami_ignores_a_variable_without_cfg() {
    let text =
        |prefix| format!("{prefix}_PROCESS_ROLES=broker,controller\nKAFKA_MIN_INSYNC_REPLICAS=2");
    assert_eq!(cited(Scope::System, &text("KAFKA")), ["min.insync.replicas=2 (f:2)"]);
    let file = parsed(Scope::System, &text("KAFKA_CFG")).unwrap();
    assert_reports(&file, "only as KAFKA_CFG_*): KAFKA_MIN_INSYNC_REPLICAS");
}
