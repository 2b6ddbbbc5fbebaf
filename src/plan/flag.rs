//! A plan option in command-line syntax, as swarm testing generates it and child runs receive it.

/// An explicitly set flag and its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GivenFlag {
    /// Long name, without the leading dashes.
    pub(crate) name: String,
    /// One value per occurrence. Empty if the flag takes no value.
    pub(crate) values: Vec<String>,
}

impl GivenFlag {
    /// Formats the flag as command-line arguments.
    pub(crate) fn words(&self) -> Vec<String> {
        if self.values.is_empty() {
            return vec![format!("--{}", self.name)];
        }
        self.values.iter().map(|value| format!("--{}={value}", self.name)).collect()
    }
}
