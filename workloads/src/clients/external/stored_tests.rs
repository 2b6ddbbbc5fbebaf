//! Parses responses of the Java driver of 8f52f42c: the first of each shape in a run of the
//! workloads `share` and `txn` with varied records.

use super::protocol::{Feature, Response};

#[test]
fn responses_of_the_driver_of_8f52f42c_are_accepted() {
    let lines = include_str!("../../../../tests/stored/client-driver-8f52f42c.jsonl").lines();
    // A response with an unknown field is an error.
    let responses: Vec<_> =
        lines.map(|line| Response::parse(line.as_bytes()).expect(line)).collect();
    let driver = responses[0].driver.as_ref().unwrap();
    let features = [
        Feature::Producer,
        Feature::Consumer,
        Feature::Transactions,
        Feature::Records,
        Feature::Share,
    ];
    assert_eq!(driver.features, features.into());
}
