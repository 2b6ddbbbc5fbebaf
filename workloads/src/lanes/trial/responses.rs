//! Decides from the responses to an unsuccessful attempt whether it was refused.

use history::lane::{Outcome, Response, ResponseBody};
use serde_json::Value as Json;

use crate::lanes::transient::is_transient;
use crate::shared::lane_support::LaneFeature;
use crate::shared::setback::Setback;

/// The errors that a later attempt can cure, besides those after which every lane retries.
const CURABLE: &[&str] = &[
    "INVALID_TRANSACTION_TIMEOUT",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "OFFSET_NOT_AVAILABLE",
    "REBALANCE_IN_PROGRESS",
    "UNSTABLE_OFFSET_COMMIT",
];
/// The errors of a broker that accepts only the epochs that it has assigned.
const UNKNOWN_EPOCH: &[&str] =
    &["INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED", "UNKNOWN_PRODUCER_ID"];

/// Returns the first refusal or else the first failure, and whether a retry can cure it.
pub(super) fn setback(
    responses: &[Response],
    feature: Option<LaneFeature>,
) -> Option<(Setback, bool)> {
    responses.iter().filter_map(|it| classify(it, feature)).min_by_key(|it| !it.0.is_refusal())
}

fn classify(
    Response { api, body, .. }: &Response,
    feature: Option<LaneFeature>,
) -> Option<(Setback, bool)> {
    Some(match body {
        ResponseBody::Unsupported => {
            let reason = format!("the brokers lack {api} in the versions that lanes use");
            (Setback::Refused(reason), false)
        }
        ResponseBody::Missing => (Setback::Failed(format!("{api} got no valid response")), true),
        ResponseBody::Fields(fields) => {
            let code = error_code(fields)?;
            let mut setback = Setback::of_code(api, code);
            if feature == Some(LaneFeature::EpochBumps) && UNKNOWN_EPOCH.contains(&code) {
                setback = Setback::Refused(setback.to_string());
            }
            (setback, is_transient(&Outcome::Error(code.to_owned())) || CURABLE.contains(&code))
        }
    })
}

/// Returns the first error at any depth, except those of a first join and a repeated creation.
fn error_code(value: &Json) -> Option<&str> {
    match value {
        Json::Array(entries) => entries.iter().find_map(error_code),
        Json::Object(fields) => fields.iter().find_map(|(name, value)| match value.as_str() {
            Some("NONE" | "MEMBER_ID_REQUIRED" | "TOPIC_ALREADY_EXISTS") => None,
            Some(code) => name.ends_with("error_code").then_some(code),
            None => error_code(value),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn response(api: &str, code: &str) -> Response {
        let fields = json!({"error_code": "NONE", "name": "X", "topics": [{"error_code": code}]});
        Response { api: api.into(), is_write: true, body: ResponseBody::Fields(fields) }
    }

    #[test]
    fn error_is_a_refusal_only_if_it_says_that_the_feature_is_not_offered() {
        use LaneFeature::{Commits, EpochBumps, Transactions};
        for (feature, api, code, is_refusal, is_curable) in [
            (Transactions, "Produce", "UNSUPPORTED_VERSION", true, false),
            (Transactions, "Produce", "CORRUPT_MESSAGE", false, false),
            (Transactions, "InitProducerId", "INVALID_REQUEST", true, false),
            (Transactions, "EndTxn", "INVALID_REQUEST", false, false),
            (EpochBumps, "Produce", "INVALID_PRODUCER_EPOCH", true, false),
            (Transactions, "Produce", "INVALID_PRODUCER_EPOCH", false, false),
            (Commits, "OffsetCommit", "NOT_COORDINATOR", false, true),
        ] {
            let expected = (Setback::new(is_refusal, format!("{api} got {code}")), is_curable);
            assert_eq!(setback(&[response(api, code)], Some(feature)), Some(expected));
        }
        let harmless = ["NONE", "MEMBER_ID_REQUIRED"].map(|code| response("JoinGroup", code));
        assert_eq!(setback(&harmless, None), None);
    }
}
