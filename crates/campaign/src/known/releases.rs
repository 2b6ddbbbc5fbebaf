//! The releases of Apache Kafka on which the rig runs.

use super::versions::numeric_version;

/// In the order of their versions.
const RELEASES: [&str; 29] = [
    "3.3.1", "3.3.2", "3.4.0", "3.4.1", "3.5.0", "3.5.1", "3.5.2", "3.6.0", "3.6.1", "3.6.2",
    "3.7.0", "3.7.1", "3.7.2", "3.8.0", "3.8.1", "3.9.0", "3.9.1", "3.9.2", "4.0.0", "4.0.1",
    "4.0.2", "4.1.0", "4.1.1", "4.1.2", "4.2.0", "4.2.1", "4.3.0", "4.3.1", "4.4.0",
];

pub(crate) fn is_release(version: &str) -> bool {
    RELEASES.contains(&version)
}

/// Returns the releases up to `affected`, or from it on if the search is for the fix.
pub(crate) fn releases_around(affected: &str, seeks_fix: bool) -> Vec<String> {
    let affected = numeric_version(affected);
    let is_searched = |release: &&str| match numeric_version(release) {
        release if seeks_fix => release >= affected,
        release => release <= affected,
    };
    RELEASES.into_iter().filter(is_searched).map(|release| format!("kafka:{release}")).collect()
}

/// Returns the last release that is not later than `version`.
pub(super) fn release_before(version: &str) -> Option<&'static str> {
    RELEASES.into_iter().rfind(|it| numeric_version(it) <= numeric_version(version))
}

/// Returns the `--system` value of the last release that is not later than `version`.
pub fn last_release_up_to(version: &str) -> Option<String> {
    release_before(version).map(|release| format!("kafka:{release}"))
}

#[cfg(test)]
mod tests {
    use rig::scenario::track_record;

    use super::*;

    #[test]
    fn snapshot_descends_from_the_last_release_before_it() {
        let releases = ["4.1.3-SNAPSHOT", "3.9.1", "2.8.0", "trunk"].map(last_release_up_to);
        assert_eq!(releases, [Some("kafka:4.1.2".into()), Some("kafka:3.9.1".into()), None, None]);
    }

    #[test]
    fn releases_are_ordered_and_include_every_fix_of_the_track_record() {
        assert!(RELEASES.map(numeric_version).is_sorted());
        assert_eq!(RELEASES.last(), Some(&cluster::kafka::DEFAULT_VERSION));
        for bug in track_record().unwrap().into_iter().filter_map(|scenario| scenario.bug) {
            let later = releases_around(&bug.affected, true);
            assert_eq!(later[0], format!("kafka:{}", bug.affected));
            assert!(later.contains(&format!("kafka:{}", bug.fixed)), "{}", bug.fixed);
            assert_eq!(releases_around(&bug.affected, false).last(), later.first());
        }
    }
}
