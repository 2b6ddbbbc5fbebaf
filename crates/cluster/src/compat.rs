//! Deprecated names of renamed items.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::Resource;

use crate::BackendError;
use crate::systems::kafka::DistributionError;

#[deprecated(note = "use `DiskFault`")]
pub type Ailment = crate::DiskFault;

#[deprecated(note = "use `ClockSource`")]
pub type ClockFace = crate::ClockSource;

#[deprecated(note = "use `Corruption`")]
pub type Spoilage = crate::Corruption;

#[deprecated(note = "use `CpuTimes`")]
pub type ProcessorTime = crate::CpuTimes;

#[deprecated(note = "use `KILL_TIMEOUT`")]
pub const KILL_DEADLINE: Duration = crate::KILL_TIMEOUT;

#[deprecated(note = "use `scan_log_for_exhaustion`")]
pub fn told_by_log(path: &Path) -> io::Result<BTreeMap<Resource, String>> {
    crate::scan_log_for_exhaustion(path)
}

#[deprecated(note = "use `serve_disk_image_if_requested`")]
pub fn serve_image_if_told() {
    crate::serve_disk_image_if_requested();
}

#[deprecated(note = "use `check_disk_support`")]
pub fn can_have_disks(slowed: bool) -> Result<(), BackendError> {
    crate::check_disk_support(slowed)
}

#[deprecated(note = "use `kafka::check_clock_support`")]
pub fn can_have_clocks() -> Result<(), BackendError> {
    crate::systems::kafka::check_clock_support()
}

#[deprecated(note = "use `kafka::find_java`")]
pub fn java_for() -> Result<(PathBuf, String), DistributionError> {
    crate::systems::kafka::find_java()
}
