//! Text with `${name}` placeholders. `$${` stands for a literal `${`.

use std::collections::BTreeMap;

use cluster::{Part, Syntax};
use serde::Deserialize;

/// A valid template. It does not implement `Debug`, because its text may contain secrets.
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Template(String);

impl Template {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        Syntax::DOLLAR.names(&self.0)
    }

    /// Returns false if no values of the placeholders can make this an HTTP URL.
    pub(super) fn may_be_url(&self) -> bool {
        let start = self.0.split("${").next().unwrap_or_default().to_ascii_lowercase();
        let is_open = start.len() < self.0.len();
        let fits =
            |scheme: &str| start.starts_with(scheme) || (is_open && scheme.starts_with(&start));
        fits("http://") || fits("https://")
    }

    /// Substitutes every placeholder. Substituted values are not scanned again.
    pub(super) fn render<E>(&self, value: impl Fn(&str) -> Result<String, E>) -> Result<String, E> {
        let values = self.placeholders().map(|name| Ok((name, value(name)?)));
        let values = values.collect::<Result<BTreeMap<_, _>, E>>()?;
        Ok(Syntax::DOLLAR.expand(&self.0, |name| values.get(name)))
    }
}

impl TryFrom<String> for Template {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_valid = Syntax::DOLLAR.split(&text).into_iter().all(|part| match part {
            Part::Literal(_) => true,
            Part::Placeholder("") | Part::Unclosed(_) => false,
            Part::Placeholder(name) => {
                name.chars().all(|c| c.is_alphanumeric() || "_-.:".contains(c))
            }
        });
        let error = "`${` must start a placeholder such as `${id}`; write `$${` for a literal `${`";
        is_valid.then_some(Self(text)).ok_or(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_needs_a_scheme_unless_a_placeholder_can_supply_it() {
        let may_be_url = |text: &str| Template(text.to_owned()).may_be_url();
        assert!(["HTTP://a", "https://${host}", "${env:API}/a"].into_iter().all(may_be_url));
        assert!(!["a:1/b", "host-${id}", "http", ""].into_iter().any(may_be_url));
    }
}
