//! DescribeTransactions and ListTransactions.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_transactions_response::{self as described, TopicData};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse, ProducerId, TopicName, TransactionalId,
    list_transactions_response as listed,
};
use kafka_protocol::protocol::StrBytes;

use crate::clock;
use crate::coordinator::Pattern;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::transactions::state::{State, Transaction, by_topic};
use crate::wire::field::{Request, int64, int64s, string, strings};

/// Kafka's states that are valid in a filter but that this coordinator never stores.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

pub(in crate::server) static DESCRIBE_TRANSACTIONS: ServedApi = ServedApi::by_brokers(
    (0, 0),
    Request::of::<DescribeTransactionsRequest>(&[strings("transactional_ids").distinct()]),
    handled_by!(describe),
);

async fn describe(
    request: DescribeTransactionsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeTransactionsResponse {
    let mut response = DescribeTransactionsResponse::default();
    for id in request.transactional_ids {
        let state = match services.transactions.coordinator.describe(&id).await {
            Ok(transaction) => description(&transaction),
            Err(error) => described::TransactionState::default().with_error_code(error.code()),
        };
        response.transaction_states.push(state.with_transactional_id(id));
    }
    response
}

fn description(transaction: &Transaction) -> described::TransactionState {
    let topics = by_topic(&transaction.partitions).into_iter().map(|(topic, indexes)| {
        let topic = TopicName(StrBytes::from_string(topic.to_owned()));
        TopicData::default().with_topic(topic).with_partitions(indexes)
    });
    described::TransactionState::default()
        .with_transaction_state(transaction.state.name().into())
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.started_ms)
        .with_producer_id(ProducerId(transaction.producer.id))
        .with_producer_epoch(transaction.producer.epoch)
        .with_topics(topics.collect())
}

pub(in crate::server) static LIST_TRANSACTIONS: ServedApi = ServedApi::by_brokers(
    (0, 2),
    Request::of::<ListTransactionsRequest>(&[
        strings("state_filters"),
        int64s("producer_id_filters"),
        int64("duration_filter").since(1),
        string("transactional_id_pattern").since(2).nullable(),
    ]),
    handled_by!(list),
);

async fn list(
    request: ListTransactionsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ListTransactionsResponse {
    let failed =
        |error: ResponseError| ListTransactionsResponse::default().with_error_code(error.code());
    let source = request.transactional_id_pattern.as_deref().filter(|it| !it.is_empty());
    let pattern = source.and_then(Pattern::new);
    if source.is_some() && pattern.is_none() {
        return failed(ResponseError::InvalidRegularExpression);
    }
    let now_ms = clock::wall_ms();
    let found = services
        .transactions
        .coordinator
        .list(|transaction| matches(&request, transaction, now_ms));
    let mut transactions = match found.await {
        Ok(transactions) => transactions,
        Err(error) => return failed(error),
    };
    // An expression can be slow, so it is not matched under the coordinator's lock.
    transactions.retain(|id, _| pattern.as_ref().is_none_or(|pattern| pattern.matches(id)));
    let states = transactions.into_iter().map(|(id, transaction)| {
        listed::TransactionState::default()
            .with_transactional_id(TransactionalId(StrBytes::from_string(id)))
            .with_producer_id(ProducerId(transaction.producer.id))
            .with_transaction_state(transaction.state.name().into())
    });
    let is_known = |name: &str| {
        State::ALL.iter().any(|(_, known)| *known == name) || TRANSIENT_STATES.contains(&name)
    };
    let unknown = request.state_filters.iter().filter(|name| !is_known(name)).cloned();
    ListTransactionsResponse::default()
        .with_unknown_state_filters(unknown.collect())
        .with_transaction_states(states.collect())
}

/// Returns true if the transaction passes all filters. An empty or negative filter passes all.
fn matches(request: &ListTransactionsRequest, transaction: &Transaction, now_ms: i64) -> bool {
    let (states, ids) = (&request.state_filters, &request.producer_id_filters);
    let duration_ms = now_ms.saturating_sub(transaction.started_ms);
    (states.is_empty() || states.iter().any(|name| name.as_str() == transaction.state.name()))
        && (ids.is_empty() || ids.contains(&ProducerId(transaction.producer.id)))
        && (request.duration_filter < 0 || duration_ms > request.duration_filter)
}
