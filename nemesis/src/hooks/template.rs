//! Text with `${name}` placeholders. `$${` stands for a literal `${`.

use std::collections::BTreeMap;

use cluster::internal::{Part, Syntax};
use serde::Deserialize;

/// A valid template. It does not implement `Debug`, because its text may contain secrets.
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Template(String);

impl Template {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        Syntax::DOLLAR.names(&self.0)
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
