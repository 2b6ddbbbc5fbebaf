//! Tests when a replaced reassignment can explain a missing replica.

use super::*;

const NOT_IN_PROGRESS: &str = "NO_REASSIGNMENT_IN_PROGRESS";

fn reassign(partition: i32, replicas: &Json, outcome: &str) -> Json {
    write(json!({"admin": {"reassign": {"partition": partition, "replicas": replicas}}}), outcome)
}

#[test]
fn dropped_replica_is_not_known_if_the_previous_reassignment_had_ended() {
    let to = |replicas: Json| reassign(0, &replicas, DONE);
    let cancel = |partition, outcome| reassign(partition, &Json::Null, outcome);
    let (first, replaced) = (to(json!([1, 2])), json!([to(json!([1, 3])), to(json!([1, 2]))]));
    for (earlier, context) in [
        (json!([first, cancel(0, NOT_IN_PROGRESS)]), "reassigned"),
        (json!([replaced, cancel(0, NOT_IN_PROGRESS)]), "reassigned"),
        (json!([replaced, cancel(0, DONE)]), "reassigned"),
        (json!([first, cancel(1, NOT_IN_PROGRESS)]), "reassigned-again"),
        (json!([first, cancel(0, "UNKNOWN_TOPIC_OR_PARTITION")]), "reassigned-again"),
        (json!([cancel(0, NOT_IN_PROGRESS), first]), "reassigned-again"),
    ] {
        let dropped = with(view(), "/topic/replicas/0", json!([2]));
        let events = json!([earlier, to(json!([2, 3])), "closing", dropped]);
        assert_eq!(
            signatures(&history(&events))[0],
            format!("lane.wrong-replicas.{context}"),
            "{earlier}"
        );
    }
}

#[test]
fn end_of_a_replacing_reassignment_does_not_undo_its_harm() {
    let requests = [json!([1, 2]), json!([2, 3])].map(|it| reassign(0, &it, DONE));
    let dropped = with(view(), "/topic/replicas/0", json!([2]));
    let events = json!([requests, reassign(0, &Json::Null, NOT_IN_PROGRESS), "closing", dropped]);
    assert_eq!(signatures(&history(&events))[0], "lane.wrong-replicas.reassigned-again");
}
