//! The failed run that a follow-up repeats and shrinks.

use std::path::PathBuf;

use rig::plan::Plan;

use crate::findings::TEST_FILE;
use crate::result::Finding;

pub(crate) struct Followed {
    /// Names it in the log and in its test, as in `finding 18c4e639`.
    pub(crate) name: String,
    /// The title of its test, if that is the run's own scenario.
    pub(crate) title: String,
    /// The directory for the files of the follow-up.
    pub(crate) dir: PathBuf,
    /// The plan that repeats it, or the reason why none does.
    pub(crate) plan: Result<Plan, String>,
    pub(crate) violations: Vec<Finding>,
    pub(crate) is_scenario: bool,
    /// True if a baseline that fails the test is enough to call the defect the baseline's.
    pub(crate) trusts_test: bool,
}

impl Followed {
    pub(super) fn test_file(&self) -> PathBuf {
        self.dir.join(TEST_FILE)
    }
}
