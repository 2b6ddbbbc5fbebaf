//! The syntax of JAAS. `sasl.jaas.config` is one login module, `Class required name="value" ...;`,
//! and a file has named sections of them, `KafkaClient { ... };`.

use std::collections::BTreeMap;

type Options = BTreeMap<String, String>;

const CLIENT_SECTION: &str = "KafkaClient";

/// Returns the options of the only login module, or `None` on a syntax error.
pub(super) fn options(config: &str) -> Option<Options> {
    let mut parser = Parser { rest: config, symbols: "=;" };
    let options = parser.module()?;
    while parser.symbol(';') {}
    parser.is_at_end().then_some(options)
}

/// Returns the options of the login module that Kafka's clients use. Errors never quote the file.
pub(super) fn client_options(file: &str) -> Result<Options, String> {
    let (mut parser, mut modules) = (Parser { rest: file, symbols: "=;{}" }, Vec::new());
    while !parser.is_at_end() {
        let Some((name, section)) = parser.section() else {
            let line = file[..file.len() - parser.rest.len()].matches('\n').count() + 1;
            return Err(format!(
                "line {line}: expected `{CLIENT_SECTION} {{ LoginModule required name=\"value\" \
                 ...; }};`"
            ));
        };
        if name == CLIENT_SECTION {
            modules.extend(section);
        }
    }
    match <[Options; 1]>::try_from(modules) {
        Ok([options]) if options.values().any(|value| value.contains("${")) => {
            Err("Java's system properties, written as ${name}, are not expanded".to_owned())
        }
        Ok([options]) => Ok(options),
        Err(modules) => Err(format!(
            "expected one login module in a {CLIENT_SECTION} section, but found {}",
            modules.len()
        )),
    }
}

struct Parser<'a> {
    rest: &'a str,
    /// The characters that end an unquoted word.
    symbols: &'static str,
}

impl Parser<'_> {
    fn section(&mut self) -> Option<(String, Vec<Options>)> {
        let (name, mut modules) = (self.word()?, Vec::new());
        self.symbol('{').then_some(())?;
        while !self.symbol('}') {
            modules.push(self.module()?);
            self.symbol(';').then_some(())?;
        }
        self.symbol(';');
        Some((name, modules))
    }

    fn module(&mut self) -> Option<Options> {
        let (_class, _control_flag, mut options) = (self.word()?, self.word()?, Options::new());
        while !self.is_at_end() && !self.rest.starts_with(';') {
            let name = self.word()?;
            self.symbol('=').then_some(())?;
            options.insert(name, self.word()?);
        }
        Some(options)
    }

    /// Skips whitespace and comments, and returns true if nothing follows.
    fn is_at_end(&mut self) -> bool {
        loop {
            self.rest = self.rest.trim_start();
            self.rest = if let Some(comment) = self.rest.strip_prefix("//") {
                comment.split_once(['\n', '\r']).map_or("", |(_, rest)| rest)
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                comment.split_once("*/").map_or("", |(_, rest)| rest)
            } else {
                return self.rest.is_empty();
            };
        }
    }

    /// Consumes `symbol` if it is next.
    fn symbol(&mut self, symbol: char) -> bool {
        !self.is_at_end() && self.rest.strip_prefix(symbol).map(|rest| self.rest = rest).is_some()
    }

    fn word(&mut self) -> Option<String> {
        if self.is_at_end() {
            return None;
        }
        let mut chars = self.rest.chars();
        let Some(quote @ ('"' | '\'')) = chars.next() else {
            let end = self.rest.find(|c: char| c.is_whitespace() || self.symbols.contains(c));
            let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
            self.rest = rest;
            return (!word.is_empty()).then(|| word.to_owned());
        };
        let mut text = String::new();
        loop {
            text.push(match chars.next()? {
                c if c == quote => break,
                '\\' => match chars.next()? {
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    c => c,
                },
                c => c,
            });
        }
        self.rest = chars.as_str();
        Some(text)
    }
}

/// Escapes a value for use between double quotes.
pub(super) fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_section_is_found_among_comments_and_other_sections() {
        let file = "// KafkaClient { M required a=\"0\"; };\nKafkaServer{M required a=1;N optional;};\
                    \nKafkaClient {\n  M required /* a=\"2\" */\n  a=\"};//\";\n};";
        assert_eq!(client_options(file), Ok([("a".into(), "};//".into())].into()));
    }

    #[test]
    fn errors_name_the_cause_without_quoting_the_file() {
        for (file, expected) in [
            ("Client { M required a=hunter2; };", "but found 0"),
            ("KafkaClient { M required; N required a=hunter2; };", "but found 2"),
            ("KafkaClient {\nM required a=hunter2\n};", "line 3: "),
            ("KafkaClient {\nM required a=\"hunter2;\n};", "line 2: "),
            ("KafkaClient { M required a=\"${hunter2}\"; };", "not expanded"),
        ] {
            let error = client_options(file).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
