//! The methods of a build, and what the runs have executed of each.
//!
//! A method has changed if no method of the earlier build has its hash, which covers its class, its
//! signature and its code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cluster::kafka::area_of;
use serde::Serialize;

/// The contents of `methods.tsv.zst`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Methods(Vec<Code>);

/// A method of a measured class, or the whole of another class.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Code {
    hash: String,
    class: String,
    method: Option<Method>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Method {
    signature: String,
    /// Its first line, or 0 if the class has no line numbers.
    line: u32,
    is_executed: bool,
    branches: Branches,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Branches {
    pub(super) executed: u64,
    pub(super) total: u64,
}

/// What a campaign has executed of one build.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Executed {
    pub(super) branches: Branches,
    pub(super) areas: BTreeMap<&'static str, Branches>,
    /// `None` unless the code differs from that of an earlier night.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) changes: Option<Changes>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Changes {
    /// The start of that night.
    pub(super) since: String,
    /// The number of measured methods that are new or have changed.
    pub(super) methods: u64,
    pub(super) not_executed: Vec<String>,
    pub(super) executed: Vec<String>,
    /// The changed classes that are not measured.
    pub(super) other_classes: Vec<String>,
}

impl Code {
    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<_> = line.split('\t').collect();
        let method = match fields.get(2..)? {
            [] => None,
            [signature, line, is_executed, executed, total] => Some(Method {
                signature: (*signature).to_owned(),
                line: line.parse().ok()?,
                is_executed: *is_executed == "1",
                branches: Branches { executed: executed.parse().ok()?, total: total.parse().ok()? },
            }),
            _ => return None,
        };
        Some(Self { hash: fields[0].to_owned(), class: fields[1].to_owned(), method })
    }
}

impl Methods {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let parse = |(number, line)| Code::parse(line).ok_or(format!("line {number} is damaged"));
        (1_usize..).zip(text.lines()).map(parse).collect::<Result<_, _>>().map(Self)
    }

    /// Adds another shard's results for the same build. The two may have executed different branches
    /// of a method, so its count becomes a lower bound.
    pub(crate) fn merged(mut self, other: Self) -> Self {
        for (own, other) in self.0.iter_mut().zip(other.0).filter(|it| it.0.hash == it.1.hash) {
            if let Some((own, other)) = own.method.as_mut().zip(other.method) {
                own.is_executed |= other.is_executed;
                own.branches.executed = own.branches.executed.max(other.branches.executed);
            }
        }
        self
    }

    /// Sums up the branches. `earlier` is the start and the build of the night to compare with.
    pub(crate) fn executed(&self, earlier: Option<(&str, &Self)>) -> Executed {
        let changes = earlier.and_then(|(since, earlier)| self.changes(since, earlier));
        let mut sum = Executed { changes, ..Executed::default() };
        for code in &self.0 {
            let Some((method, area)) = code.method.as_ref().zip(area_of(&code.class)) else {
                continue;
            };
            for branches in [&mut sum.branches, sum.areas.entry(area).or_default()] {
                branches.executed += method.branches.executed;
                branches.total += method.branches.total;
            }
        }
        sum
    }

    fn changes(&self, since: &str, earlier: &Self) -> Option<Changes> {
        let known: BTreeSet<_> = earlier.0.iter().map(|it| &it.hash).collect();
        let mut changes = Changes { since: since.to_owned(), ..Changes::default() };
        for Code { class, method, .. } in self.0.iter().filter(|it| !known.contains(&it.hash)) {
            let Some(Method { signature, line, is_executed, .. }) = method else {
                changes.other_classes.push(class.clone());
                continue;
            };
            changes.methods += 1;
            let place = if *line > 0 { format!(", line {line}") } else { String::new() };
            let list = if *is_executed { &mut changes.executed } else { &mut changes.not_executed };
            list.push(format!("{class}.{signature}{place}"));
        }
        changes.executed.sort();
        changes.not_executed.sort();
        changes.other_classes.sort();
        (changes.methods > 0 || !changes.other_classes.is_empty()).then_some(changes)
    }
}

impl fmt::Display for Methods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Code { hash, class, method } in &self.0 {
            write!(f, "{hash}\t{class}")?;
            if let Some(Method { signature, line, is_executed, branches }) = method {
                let (Branches { executed, total }, is_executed) =
                    (branches, u8::from(*is_executed));
                write!(f, "\t{signature}\t{line}\t{is_executed}\t{executed}\t{total}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = include_str!("methods-1.tsv");

    fn changed(text: &str) -> Option<Changes> {
        let earlier = Methods::parse(STORED).unwrap();
        Methods::parse(text).unwrap().executed(Some(("t", &earlier))).changes
    }

    #[test]
    fn file_of_the_first_format_is_read_completely() {
        let methods = Methods::parse(STORED).unwrap();
        assert_eq!(methods.to_string(), STORED);
        let sum = methods.executed(None);
        assert_eq!(sum.branches, Branches { executed: 5, total: 12 });
        assert_eq!(sum.areas["replication"], Branches { executed: 3, total: 10 });
        assert_eq!(Methods::parse("a\tb\nc\td\te").unwrap_err(), "line 2 is damaged");
    }

    #[test]
    fn only_changed_methods_that_no_run_executed_are_listed() {
        assert_eq!(changed(&STORED.replace("\t40\t", "\t41\t")), None);
        let executed = changed(&STORED.replace("0000000a", "1111111a")).unwrap();
        assert_eq!((executed.methods, executed.not_executed.len()), (1, 0));
        let all = changed(&STORED.replace("0000000", "1111111")).unwrap();
        assert_eq!(all.methods, 3);
        assert_eq!(all.not_executed, ["kafka.cluster.Partition.delete(), line 40"]);
        assert_eq!(all.other_classes, ["org.apache.kafka.clients.NetworkClient"]);
    }

    #[test]
    fn method_counts_as_executed_if_any_shard_executed_it() {
        let other = STORED.replace("\t0\t0\t4", "\t1\t1\t4").replace("\t1\t3\t6", "\t1\t2\t6");
        let merged = Methods::parse(STORED).unwrap().merged(Methods::parse(&other).unwrap());
        assert_eq!(merged.to_string(), STORED.replace("\t0\t0\t4", "\t1\t1\t4"));
    }
}
