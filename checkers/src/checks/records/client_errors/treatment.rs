//! The treatment of every error of every client operation.

use history::Function;
use history::client_error::ErrorCode;

/// What the checkers do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// The error does not violate a guarantee, for this reason.
    Harmless(&'static str),
    /// The history must show that the client driver failed.
    DriverFailure,
    /// A leader rejected a producer's sequence number or epoch.
    ProducerState,
    /// A broker ended a transaction that its producer meant to continue.
    EndedTransaction,
    /// The consumer met bytes that were never written.
    CorruptRecord,
    /// The consumer's position may have been outside the log.
    LostPosition,
    /// No known client reports this error for this operation.
    Unclassified,
}

use Treatment::{
    CorruptRecord, DriverFailure, EndedTransaction, Harmless, LostPosition, ProducerState,
    Unclassified,
};

/// The part of a client that an error concerns.
#[derive(Clone, Copy)]
enum Cause {
    Client,
    Driver,
    Cluster,
    Request,
    Record,
    Producer,
    Transaction,
    Group,
    Start,
    Position,
    Batch,
    Value,
}

const fn cause(code: ErrorCode) -> Cause {
    use ErrorCode as E;
    match code {
        E::Deliberate | E::Closed | E::Abandoned | E::Fatal | E::ClientState => Cause::Client,
        E::DriverFailed => Cause::Driver,
        E::Timeout
        | E::Network
        | E::MalformedResponse
        | E::Throttled
        | E::StaleMetadata
        | E::UnknownTopic
        | E::Storage
        | E::Coordinator
        | E::UnknownServerError => Cause::Cluster,
        E::Authentication
        | E::Authorization
        | E::Unsupported
        | E::InvalidRequest
        | E::InvalidTopicOrAcks
        | E::TooLarge => Cause::Request,
        E::NotSent | E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend => Cause::Record,
        E::Sequence | E::ProducerFenced => Cause::Producer,
        E::TransactionState => Cause::Transaction,
        E::Rebalance | E::GroupRejected => Cause::Group,
        E::EndOfPartition | E::NoStartOffset => Cause::Start,
        E::OutOfRange | E::PositionLost => Cause::Position,
        E::CorruptMessage | E::InvalidRecord | E::UndecodableBatch => Cause::Batch,
        E::BadPayload => Cause::Value,
    }
}

const UNAVAILABLE: Treatment = Harmless(
    "faults may make the cluster unavailable; most other writes and the final reads must succeed",
);
const REJECTED: Treatment =
    Harmless("ACLs, configs or versions may forbid a request; a run without progress is unknown");
const REPLACED: Treatment = Harmless("the client was closed or replaced, and returned no records");

pub(super) fn treatment(function: &Function, code: Option<ErrorCode>) -> Treatment {
    let Some(cause) = code.map(cause) else { return Unclassified };
    match function {
        Function::Send => of_send(cause),
        // librdkafka reports only this if the producer was fenced between two calls.
        Function::Txn if code == Some(ErrorCode::Fatal) => EndedTransaction,
        Function::Txn => of_transaction(cause),
        Function::Poll => of_poll(cause),
        Function::Assign | Function::Subscribe => of_setup(cause),
        Function::Crash | Function::Other(_) => Unclassified,
    }
}

const fn of_send(cause: Cause) -> Treatment {
    match cause {
        Cause::Driver => DriverFailure,
        Cause::Cluster => UNAVAILABLE,
        Cause::Request | Cause::Batch => REJECTED,
        Cause::Client | Cause::Record => {
            Harmless("the send was not acknowledged, and its outcome says whether it may be read")
        }
        Cause::Producer => ProducerState,
        Cause::Transaction | Cause::Group | Cause::Start | Cause::Position | Cause::Value => {
            Unclassified
        }
    }
}

/// A transaction has the error of its first failed send or call.
const fn of_transaction(cause: Cause) -> Treatment {
    match cause {
        Cause::Driver => DriverFailure,
        Cause::Cluster => UNAVAILABLE,
        Cause::Request | Cause::Batch => REJECTED,
        Cause::Client | Cause::Record => {
            Harmless("the client gave the transaction up, and the ledger verifies its outcome")
        }
        Cause::Group => {
            Harmless("a group must reject the offsets of a member that it has replaced")
        }
        Cause::Producer | Cause::Transaction => EndedTransaction,
        Cause::Start | Cause::Position | Cause::Value => Unclassified,
    }
}

const fn of_poll(cause: Cause) -> Treatment {
    match cause {
        Cause::Driver => DriverFailure,
        Cause::Client => REPLACED,
        Cause::Cluster => UNAVAILABLE,
        Cause::Request => REJECTED,
        // librdkafka uses one code for a fenced producer and a fenced static member.
        Cause::Group | Cause::Producer => Harmless("the member rejoins its group or is replaced"),
        Cause::Start => Harmless("the consumer has nothing to read, or no position to lose"),
        Cause::Position => LostPosition,
        Cause::Batch | Cause::Value => CorruptRecord,
        Cause::Record | Cause::Transaction => Unclassified,
    }
}

/// An assign or a subscribe creates a client, and may fetch committed offsets.
const fn of_setup(cause: Cause) -> Treatment {
    match cause {
        Cause::Driver => DriverFailure,
        Cause::Client => REPLACED,
        Cause::Cluster => UNAVAILABLE,
        Cause::Request => REJECTED,
        Cause::Group | Cause::Start => {
            Harmless("the consumer repeats the operation before it polls")
        }
        Cause::Record
        | Cause::Producer
        | Cause::Transaction
        | Cause::Position
        | Cause::Batch
        | Cause::Value => Unclassified,
    }
}
