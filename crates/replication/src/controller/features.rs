//! Cluster-wide feature levels.

use crate::metadata::{Image, Record};

/// KIP-966, eligible leader replicas.
pub const ELR: &str = "eligible.leader.replicas.version";

pub fn has_elr(image: &Image) -> bool {
    image.feature(ELR).unwrap_or(0) > 0
}

/// Returns the initial feature records, or none if the cluster already has them.
pub fn first(image: &Image, with_elr: bool) -> Vec<Record> {
    if image.feature(ELR).is_some() {
        return Vec::new();
    }
    vec![Record::Feature { name: ELR.to_owned(), level: i16::from(with_elr) }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_are_initialized_once() {
        let mut image = Image::default();
        assert!(!has_elr(&image));
        for record in first(&image, true) {
            image.apply(1, &record).unwrap();
        }
        assert!(has_elr(&image));
        assert_eq!(first(&image, false), []);
    }

    #[test]
    fn feature_at_level_0_is_disabled() {
        let mut image = Image::default();
        for record in first(&image, false) {
            image.apply(1, &record).unwrap();
        }
        assert_eq!((image.feature(ELR), has_elr(&image)), (Some(0), false));
    }
}
