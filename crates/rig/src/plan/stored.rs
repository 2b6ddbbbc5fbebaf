//! The JSON of a plan, in whichever file or event it is.

#[cfg(test)]
mod tests;

/// The key under which a history's `plan` event has the build, beside the fields of the plan.
pub(crate) const BUILD_KEY: &str = "build";

/// Declares `Plan`, with a `Serialize` that adds its format and a `Deserialize` that upgrades it.
///
/// Both wrap derived code, which serde can only generate for a second declaration of the fields.
/// `#[serde(remote = "Self")]` needs none, but makes `Plan::deserialize` skip the upgrade.
macro_rules! versioned {
    ($(#[$attribute:meta])* pub struct Plan $fields:tt) => {
        $(#[$attribute])*
        #[derive(Deserialize)]
        #[serde(try_from = "serde_json::Map<String, serde_json::Value>")]
        pub struct Plan $fields

        #[derive(Serialize, Deserialize)]
        #[serde(remote = "Plan", deny_unknown_fields)]
        #[allow(clippy::struct_excessive_bools, reason = "the fields of `Plan`")]
        struct Fields $fields

        impl Serialize for Plan {
            fn serialize<S: serde::Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
                #[derive(Serialize)]
                struct Current<'a>(#[serde(with = "Fields")] &'a Plan);
                crate::migrate::PLAN.stamp(&Current(self)).serialize(output)
            }
        }

        impl TryFrom<serde_json::Map<String, serde_json::Value>> for Plan {
            type Error = history::format::FormatError;

            fn try_from(
                mut stored: serde_json::Map<String, serde_json::Value>,
            ) -> Result<Self, Self::Error> {
                #[derive(Deserialize)]
                struct Current(#[serde(with = "Fields")] Plan);
                stored.remove(BUILD_KEY);
                crate::migrate::PLAN.read(stored.into()).map(|Current(plan)| plan)
            }
        }
    };
}

pub(super) use versioned;
