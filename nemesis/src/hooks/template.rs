//! Text with `${name}` placeholders. `$${` stands for a literal `${`.

use serde::Deserialize;

/// A parsed template. It does not implement `Debug`, because its text may contain secrets.
#[derive(Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Template(Vec<Part>);

#[derive(Clone)]
enum Part {
    Literal(String),
    Placeholder(String),
}

impl Template {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Placeholder(name) => Some(name.as_str()),
            Part::Literal(_) => None,
        })
    }

    /// Substitutes every placeholder. Substituted values are not scanned again.
    pub(super) fn render<E>(&self, value: impl Fn(&str) -> Result<String, E>) -> Result<String, E> {
        let parts = self.0.iter().map(|part| match part {
            Part::Literal(text) => Ok(text.clone()),
            Part::Placeholder(name) => value(name),
        });
        parts.collect()
    }
}

impl TryFrom<String> for Template {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_name = |name: &str| {
            !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-.:".contains(c))
        };
        let (mut parts, mut rest) = (Vec::new(), text.as_str());
        while let Some((before, after)) = rest.split_once("${") {
            if before.ends_with('$') {
                parts.push(Part::Literal(format!("{before}{{")));
                rest = after;
                continue;
            }
            let (name, after) = after.split_once('}').filter(|(name, _)| is_name(name)).ok_or(
                "`${` must start a placeholder such as `${id}`; write `$${` for a literal `${`",
            )?;
            parts.extend([Part::Literal(before.to_owned()), Part::Placeholder(name.to_owned())]);
            rest = after;
        }
        parts.push(Part::Literal(rest.to_owned()));
        Ok(Self(parts))
    }
}
