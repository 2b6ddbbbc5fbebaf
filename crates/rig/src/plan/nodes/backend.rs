//! The values of `--backend`.

use clap::ValueEnum;
use clap::builder::PossibleValue;

use crate::plan::nodes::system::BackendKind;

impl ValueEnum for BackendKind {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Namespaces, Self::Docker]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(match self {
            Self::Namespaces => PossibleValue::new("namespaces")
                .help("Processes in Linux namespaces; needs neither a daemon nor root"),
            Self::Docker => PossibleValue::new("docker").help("Docker containers"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_names_match_serialized_names() {
        for backend in BackendKind::value_variants() {
            assert_eq!(serde_json::to_string(backend).unwrap(), format!("\"{backend}\""));
            assert_eq!(BackendKind::from_str(&backend.to_string(), false), Ok(*backend));
        }
    }
}
