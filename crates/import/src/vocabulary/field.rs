//! The fields of a row, and the column names that are recognized for each.

/// The meaning of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Time,
    /// The date, if the time column has only the time of day.
    Date,
    Event,
    Client,
    Topic,
    Partition,
    /// Topic and partition in one: `orders-0`.
    TopicPartition,
    Offset,
    /// The record's id.
    Value,
    Key,
    Error,
    Transaction,
}

impl Field {
    pub(crate) const ALL: [Self; 12] = [
        Self::Time,
        Self::Date,
        Self::Event,
        Self::Client,
        Self::Topic,
        Self::Partition,
        Self::TopicPartition,
        Self::Offset,
        Self::Value,
        Self::Key,
        Self::Error,
        Self::Transaction,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Time => "time",
            Self::Date => "date",
            Self::Event => "event",
            Self::Client => "client",
            Self::Topic => "topic",
            Self::Partition => "partition",
            Self::TopicPartition => "topic-partition",
            Self::Offset => "offset",
            Self::Value => "value",
            Self::Key => "key",
            Self::Error => "error",
            Self::Transaction => "transaction",
        }
    }

    /// Returns the precedence of a normalized column name, 0 being the highest, or `None` if the
    /// name does not denote this field.
    pub(crate) fn precedence(self, name: &str) -> Option<usize> {
        let levels: &[&str] = match self {
            Self::Time => &[
                "time",
                "timestamp",
                "ts datetime when at epoch timems timens timemillis timestampms timestampns",
            ],
            Self::Date => &["date", "day"],
            Self::Event => &[
                "event",
                "eventaction",
                "eventtype eventname type op operation action kind f what",
            ],
            Self::Client => &["client clientid process producer consumer host hostname instance \
                 who pod podname kubernetespodname k8spodname container containername logstream \
                 logstreamname"],
            Self::Topic => &["topic", "topicname"],
            Self::Partition => &["partition", "part partitionid"],
            Self::TopicPartition => &["topicpartition", "tp"],
            Self::Offset => &["offset", "recordoffset baseoffset"],
            Self::Value => &["value", "messageid recordid msgid", "id payload record message"],
            Self::Key => &["key", "recordkey messagekey"],
            Self::Error => &["error err exception errormessage errorcode errortype", "reason"],
            Self::Transaction => {
                &["transaction txn", "transactionid txnid txid", "transactionalid"]
            }
        };
        let name = name.strip_prefix("kafka").unwrap_or(name);
        levels.iter().position(|names| names.split(' ').any(|known| known == name))
    }
}
