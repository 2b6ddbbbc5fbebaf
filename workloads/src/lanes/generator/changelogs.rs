//! Generates the lanes that let a tombstone or a marker expire while a replica is away.
//!
//! Each writes a value while the cluster is healthy. During the outage it deletes that value, or ends
//! its transaction, and keeps the cleaner busy until both can be gone. The replica that was away then
//! leads until the end, so that the reads and the closing show what it has missed.

use history::lane::{
    Announcements, Codec, CriticalMoment, LanePlan, ProducerKind, RecordShape, Step,
};

use super::Generator;
use crate::lanes::sampler::Sampler as _;
use crate::shared::rng::stream;

const REPLICAS: usize = 3;
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("delete.retention.ms", "100"),
    ("min.cleanable.dirty.ratio", "0.0"),
    ("segment.ms", "1"),
];
/// Each pass of the cleaner needs a new segment. The first removes a transaction's records, the
/// second starts the retention of its marker, and a later one removes that.
const PASSES: usize = 6;
const PASS_MS: u16 = 500;
/// Kafka needs seconds to create the topics of a round, which is longer than a write is retried.
const CREATION_MS: u16 = 3_000;
/// The key whose value is at stake, and two others.
const KEYS: [u8; 3] = [1, 2, 3];

/// The record that the replica misses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Missed {
    Tombstone,
    AbortMarker,
    CommitMarker,
}

/// Replaces the last of `lanes` if a broker is away in the round, which prolongs its outage by a few
/// seconds. Returns the others.
pub fn add_changelogs<'a>(
    lanes: &'a mut [LanePlan],
    announcements: &Announcements,
) -> &'a mut [LanePlan] {
    const ALL: [Missed; 3] = [Missed::Tombstone, Missed::AbortMarker, Missed::CommitMarker];
    let Announcements { roles, phases } = announcements;
    let outage = phases.iter().enumerate().find_map(|(phase, moment)| match moment {
        Some(CriticalMoment::Away(broker)) => Some((phase, *broker)),
        _ => None,
    });
    let is_possible = roles.len() >= REPLICAS && lanes.len() > ALL.len();
    let Some((phase, away)) = outage.filter(|_| is_possible) else { return lanes };
    // The name of a generated lane contains its seed.
    let mut generator = Generator::new(stream(0, &format!("changelogs of {}", lanes[0].name)));
    generator.partition = 0;
    let others = roles.iter().copied().filter(|it| *it != away);
    let replicas: Vec<u8> = others.take(REPLICAS - 1).chain([away]).collect();
    let (rest, own) = lanes.split_at_mut(lanes.len() - ALL.len());
    for (lane, missed) in own.iter_mut().zip(ALL) {
        lane.phases = vec![Vec::new(); phases.len()];
        lane.phases[0] = generator.first_value(missed, replicas.clone());
        lane.phases[phase].extend(generator.expiry(missed));
        let read = Step::Read { partition: 0, percent: 0, committed: true, max_bytes: i32::MAX };
        let lead = Step::Lead { partition: 0, broker: Some(away) };
        lane.phases[phases.len() - 1].extend([lead, read.clone(), read]);
    }
    rest
}

impl Generator {
    fn one_record(&self, producer: ProducerKind, key: u8, bytes: Option<u16>) -> Step {
        self.write(producer, Codec::None, vec![RecordShape { key: Some(key), bytes, age_ms: 0 }])
    }

    fn first_value(&mut self, missed: Missed, replicas: Vec<u8>) -> Vec<Step> {
        let configs = CONFIGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let create = Step::Create { replicas: vec![replicas], configs };
        let wait = Step::Sleep { ms: CREATION_MS };
        if missed == Missed::Tombstone {
            return vec![create, wait, self.one_record(ProducerKind::Idempotent, KEYS[0], Some(1))];
        }
        let init = Step::InitTransactions { v2: self.one_in(2), timeout_ms: 60_000, resume: false };
        vec![create, wait, init, self.one_record(ProducerKind::Transactional, KEYS[0], Some(1))]
    }

    fn expiry(&self, missed: Missed) -> Vec<Step> {
        let (plain, end) = (ProducerKind::Idempotent, |commit| Step::EndTransaction { commit });
        let mut steps = match missed {
            Missed::Tombstone => vec![self.one_record(plain, KEYS[0], None)],
            // The replica applies the next marker instead.
            Missed::AbortMarker => vec![
                end(false),
                self.one_record(ProducerKind::Transactional, KEYS[1], Some(1)),
                end(true),
            ],
            // A marker stays for as long as a record of its transaction does.
            Missed::CommitMarker => vec![end(true), self.one_record(plain, KEYS[0], Some(1))],
        };
        for _ in 0..PASSES {
            steps.extend([self.one_record(plain, KEYS[2], Some(1)), Step::Sleep { ms: PASS_MS }]);
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lanes::generate_lanes;

    /// Returns the lanes that were replaced in 30 rounds.
    fn changelogs(roles: &[u8], moment: CriticalMoment) -> Vec<LanePlan> {
        let phases = vec![None, Some(moment), Some(CriticalMoment::Recovered)];
        let announcements = Announcements { roles: roles.to_vec(), phases };
        let rounds = (0..30).flat_map(|seed| {
            let mut lanes = generate_lanes(seed, 5, 3);
            let others = add_changelogs(&mut lanes, &announcements).len();
            lanes.split_off(others)
        });
        rounds.collect()
    }

    #[test]
    fn broker_that_is_away_follows_at_first_and_leads_in_the_end() {
        let lanes = changelogs(&[1, 3, 0, 2], CriticalMoment::Away(1));
        assert_eq!(lanes.len(), 3 * 30);
        for LanePlan { phases, .. } in lanes {
            assert!(
                matches!(&phases[0][0], Step::Create { replicas, .. } if replicas == &[[3, 0, 1]])
            );
            assert_eq!(phases[1].iter().filter(|it| it.name() == "sleep").count(), PASSES);
            assert_eq!(phases[2][0], Step::Lead { partition: 0, broker: Some(1) });
        }
    }

    #[test]
    fn round_needs_an_outage_and_three_brokers() {
        assert!(changelogs(&[1, 0, 2], CriticalMoment::Tail(1)).is_empty());
        assert!(changelogs(&[1, 0], CriticalMoment::Away(1)).is_empty());
    }
}
