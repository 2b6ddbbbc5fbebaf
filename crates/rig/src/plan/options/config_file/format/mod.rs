//! Decides the format of a config file, and reads it as that.
//!
//! | file | purpose |
//! |---|---|
//! | `syntax.rs` | tells properties, env files and YAML apart |
//! | `properties.rs` | Java properties |
//! | `variables.rs`, `interpolation.rs` | environment variables, and the references in their values |
//! | `image.rs` | the configs that a Kafka image derives from its variables |
//! | `yaml.rs` | YAML and JSON as a tree with line numbers |
//! | `compose.rs`, `service.rs`, `role.rs` | compose files, their services, and which are brokers |
//! | `mounts.rs` | the properties files that a service mounts |
//! | `overrides.rs` | finds the files that Compose would merge with one |
//! | `strimzi.rs` | `Kafka` and `KafkaTopic` resources |
//! | `other_yaml.rs` | names the YAML that is rejected |

mod compose;
mod image;
mod interpolation;
mod mounts;
mod other_yaml;
mod overrides;
mod properties;
mod role;
mod service;
mod strimzi;
mod syntax;
mod variables;
mod yaml;

use self::image::Image;
pub(super) use self::service::FLATTEN;
use self::syntax::Syntax;
use super::contents::{Contents, Section};
use super::source::Source;
use crate::plan::syntax::scope::Scope;

/// Reads the properties that `text` has for `scope`.
pub(super) fn read(source: Source<'_>, text: &str, scope: Scope) -> Result<Contents, String> {
    let path = source.path;
    let require_brokers = |format: &str| match scope {
        Scope::System => Ok(()),
        _ => Err(format!("{path} is {format}, which only --system-config reads")),
    };
    match Syntax::of(text) {
        Syntax::Properties | Syntax::Env if source.selected.is_some() => {
            Err(format!("{path} has no services or resources to select; omit `#NAME`"))
        }
        Syntax::Properties => {
            Ok(Contents { sections: vec![properties::read(source, text)?], ..Contents::default() })
        }
        Syntax::Env => require_brokers("an env file").and_then(|()| read_env_file(source, text)),
        Syntax::Yaml => {
            let documents = yaml::parse(source, text)?;
            let resources = strimzi::resources(&documents);
            if resources.iter().any(|it| strimzi::has_configs(it)) {
                strimzi::read(source, &resources, scope)
            } else if documents.iter().any(|it| service::definitions(it).is_some()) {
                require_brokers("a compose file")?;
                compose::read(source, &documents)
            } else {
                Err(format!(
                    "{path} is {}; expected Java properties, an env file, a compose file, or \
                     Strimzi's Kafka or KafkaTopic resources",
                    other_yaml::describe(text, &resources)
                ))
            }
        }
    }
}

fn read_env_file(source: Source<'_>, text: &str) -> Result<Contents, String> {
    let lookup = |name: &str| variables::from_environment(source.host, name);
    let variables = variables::read_env_file(source, text, (&|_| None, &lookup))?;
    let mut skipped = Vec::new();
    let properties = Image::of("", &variables).properties(&variables, &mut skipped)?;
    let sections = vec![Section::new(String::new(), properties)];
    Ok(Contents {
        sections,
        skipped,
        notes: vec!["read as an env file".to_owned()],
        ..Contents::default()
    })
}

/// Joins the first names of services, resources or keys for a message. Text that is no identifier
/// may be a misplaced credential, and is hidden.
fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 12;
    let is_identifier = |name: &str| {
        (1..=120).contains(&name.len())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
    };
    checkers::listed(
        names.into_iter().map(|name| if is_identifier(name) { name } else { "?" }),
        MAX_NAMES,
    )
}
