//! Reads Java properties.

use broker::config::properties::{self, Entry};

use crate::plan::options::config_file::clients::canonical;
use crate::plan::options::config_file::contents::{Property, Section, Value};
use crate::plan::options::config_file::durability::durability_configs;
use crate::plan::options::config_file::rules::is_config_name;
use crate::plan::options::config_file::source::Source;
use crate::plan::syntax::scope::Scope;

/// The starts of a line with which a template adds, repeats or omits other lines.
const DIRECTIVES: [&str; 4] = ["{{", "{%", "<%", "${"];

pub(super) fn read(source: Source<'_>, text: &str) -> Result<Section, String> {
    // The parser's message may quote part of a password.
    let entries = properties::entries(text)
        .map_err(|(line, _)| source.error(line, r"invalid \u escape; write a backslash as \\"))?;
    if !entries.iter().any(|entry| is_config_name(&entry.name)) {
        return Err(format!(
            "{} has no Kafka configs; expected lines of the form `config.name=value` or \
             `KAFKA_CONFIG_NAME=value`",
            source.path
        ));
    }
    let directive =
        entries.iter().find(|it| DIRECTIVES.iter().any(|start| it.name.starts_with(start)));
    let unread = directive.map(|it| source.error(it.line, "the template is not rendered"));
    let properties = entries.into_iter().map(|Entry { line, name, value, .. }| {
        let decides = |scope| durability_configs(scope).contains(&canonical(&name));
        let value = if unread.is_some() && Scope::ALL.into_iter().any(decides) {
            Value::Unknown("a directive of the template may change it")
        } else {
            Value::Text(value)
        };
        Property { at: source.at(line), name, value, origin: None }
    });
    let section = Section::new(String::new(), properties.collect());
    Ok(Section { unread, ..section })
}
