//! A plan option in command-line syntax, as swarm testing draws it and reports show it.

/// An explicitly set flag and its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenFlag {
    /// Long name, without the leading dashes.
    pub name: String,
    /// One value per occurrence. Empty if the flag takes no value.
    pub values: Vec<String>,
}

impl GivenFlag {
    pub fn new(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), values: vec![value.to_owned()] }
    }

    /// Formats the flag as command-line arguments.
    pub fn words(&self) -> Vec<String> {
        if self.values.is_empty() {
            return vec![format!("--{}", self.name)];
        }
        self.values.iter().map(|value| format!("--{}={value}", self.name)).collect()
    }
}
