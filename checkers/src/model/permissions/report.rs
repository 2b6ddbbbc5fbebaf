//! Counts what each permission waived.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::permission::{Permission, Size};
use crate::verdict::used_permission::UsedPermission;

/// Counts of what each permission waived.
#[derive(Debug, Default)]
pub(crate) struct Waivers(BTreeMap<Arc<Permission>, BTreeMap<&'static str, u64>>);

impl Waivers {
    pub(crate) fn add(&mut self, permission: &Arc<Permission>, what: &'static str, count: u64) {
        if count > 0 {
            *self.0.entry(Arc::clone(permission)).or_default().entry(what).or_default() += count;
        }
    }

    pub(crate) fn append(&mut self, other: Self) {
        for (permission, counts) in other.0 {
            for (what, count) in counts {
                self.add(&permission, what, count);
            }
        }
    }

    pub(crate) fn into_report(self) -> Vec<UsedPermission> {
        let used = self.0.into_iter().map(|(permission, waived)| UsedPermission {
            permits: permission.act.name().to_owned(),
            cause: permission.cause.clone(),
            evidence: permission.evidence,
            scope: permission.scope.to_string(),
            from_ns: permission.from_ns,
            until_ns: Some(permission.until_ns).filter(|time_ns| *time_ns < u64::MAX),
            open_end: permission.open_end.map(str::to_owned),
            size: (permission.size != Size::Unbounded).then(|| permission.size.to_string()),
            waived: waived.into_iter().map(|(what, count)| (what.to_owned(), count)).collect(),
        });
        used.collect()
    }
}
