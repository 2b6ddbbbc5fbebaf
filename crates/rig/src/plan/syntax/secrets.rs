//! Keeps the credentials among the broker configs out of plans and commands.
//!
//! A credential is replaced by a reference to an environment variable, such as
//! `${env:HIGHWATER_SECRET_SSL_KEY_PASSWORD}`, when a flag is parsed and when a plan is serialized.
//! This process remembers the value, and a campaign sets the variable for its runs. Only a node's
//! config resolves the reference, so a stored plan or command runs again once the variable is set.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::env;
use std::ffi::OsString;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::security::{SECRET_VARIABLE_PREFIX as PREFIX, Secret, is_secret, url_passwords};
use serde::Serializer;

/// The values that this process has replaced, by variable.
static CONCEALED: Mutex<BTreeMap<String, Secret>> = Mutex::new(BTreeMap::new());

fn concealed() -> MutexGuard<'static, BTreeMap<String, Secret>> {
    CONCEALED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the variable that `value` refers to, if it is a reference.
pub fn variable(value: &str) -> Option<&str> {
    let name = value.trim().strip_prefix("${env:")?.strip_suffix('}')?;
    let is_legal = |c: char| c.is_ascii_alphanumeric() || c == '_';
    (name.starts_with(PREFIX) && name.chars().all(is_legal)).then_some(name)
}

fn is_credential(name: &str, value: &str) -> bool {
    is_secret(name) || url_passwords(value).next().is_some()
}

/// Returns the value of config `name`, or a reference to it if it is a credential.
fn conceal(name: &str, value: &str) -> String {
    if !is_credential(name, value) || value.is_empty() || variable(value).is_some() {
        return value.to_owned();
    }
    let stem = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let mut concealed = concealed();
    // The variants of a scenario may give one config several values.
    let (mut variable, mut number) = (format!("{PREFIX}{stem}"), 1);
    while lookup(&concealed, &variable).is_some_and(|known| known.expose() != value) {
        number += 1;
        variable = format!("{PREFIX}{stem}_{number}");
    }
    let reference = format!("${{env:{variable}}}");
    concealed.insert(variable, Secret::new(value));
    reference
}

fn lookup(concealed: &BTreeMap<String, Secret>, variable: &str) -> Option<Secret> {
    concealed.get(variable).cloned().or_else(|| env::var(variable).ok().map(Secret::new))
}

/// Parses the `KEY=VALUE` of `--system-config`. The syntax is checked later, because a flag's parse
/// error would print the value.
pub fn parse_config(config: &str) -> Result<String, Infallible> {
    Ok(match config.split_once('=') {
        Some((name, value)) if is_credential(name, value) && !name.starts_with('@') => {
            format!("{name}={}", conceal(name.trim(), value.trim()))
        }
        _ => config.to_owned(),
    })
}

/// Returns a command line with a reference for each credential of `--system-config`.
pub fn conceal_arguments(arguments: &[OsString]) -> Vec<OsString> {
    let is_flag = |word: &str| ["--system-config", "--broker-config"].contains(&word);
    let mut concealed = arguments.to_vec();
    let words = arguments.iter().map(|it| it.to_str().unwrap_or_default());
    let mut previous = "";
    for (at, word) in words.enumerate().take_while(|(_, word)| *word != "--") {
        let (flag, config) = match word.split_once('=') {
            _ if is_flag(previous) => ("", word),
            Some((flag, config)) if is_flag(flag) => (&word[..=flag.len()], config),
            _ => ("", ""),
        };
        if !config.is_empty() {
            let Ok(config) = parse_config(config);
            concealed[at] = format!("{flag}{config}").into();
        }
        previous = word;
    }
    concealed
}

pub(crate) fn serialize<S: Serializer>(
    configs: &BTreeMap<String, String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(configs.iter().map(|(name, value)| (name, conceal(name, value))))
}

/// Returns the credential that `value` refers to, if it is a reference and its variable is set.
pub fn resolve(value: &str) -> Option<Secret> {
    lookup(&concealed(), variable(value)?)
}

/// Returns the variables that a child process needs to resolve this process's references.
pub fn environment() -> Vec<(String, String)> {
    concealed().iter().map(|(name, value)| (name.clone(), value.expose().to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use crate::plan::Plan;

    use super::*;

    #[test]
    fn each_value_gets_its_own_reference_and_other_configs_are_kept() {
        let reference = |value| conceal("vendor-a.token", value);
        assert_eq!(reference("value-1"), "${env:HIGHWATER_SECRET_VENDOR_A_TOKEN}");
        assert_eq!(reference("value-2"), "${env:HIGHWATER_SECRET_VENDOR_A_TOKEN_2}");
        assert_eq!(resolve(&reference("value-1")).unwrap().expose(), "value-1");
        assert_eq!(parse_config("log.roll.ms= 5").unwrap(), "log.roll.ms= 5");
        let url = parse_config("rsm.url=s3://a:hunter2@b").unwrap();
        assert_eq!(url, "rsm.url=${env:HIGHWATER_SECRET_RSM_URL}");
        assert_eq!(resolve("${env:PATH}"), None);
    }

    #[test]
    fn only_credentials_of_brokers_are_replaced_in_a_command_line() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        let line = "--system-config c.token=A --system-config=d.token=B --system-config=e=1 \
                    -- --system-config=f.token=2";
        let expected = line
            .replace("=A", "=${env:HIGHWATER_SECRET_C_TOKEN}")
            .replace("=B", "=${env:HIGHWATER_SECRET_D_TOKEN}");
        assert_eq!(conceal_arguments(&words(line)), words(&expected));
    }

    #[test]
    fn stored_plan_has_no_credential_but_its_nodes_do() {
        let mut plan = Plan::default();
        plan.cluster.system_config.insert("vendor.b.password".into(), "hunter2".into());
        let text = serde_json::to_string(&plan).unwrap();
        assert!(!text.contains("hunter2"), "{text}");
        let cluster = |text: &str| serde_json::from_str::<Plan>(text).unwrap().cluster;
        assert_eq!(cluster(&text).system_options().overrides["vendor.b.password"], "hunter2");
        let error = cluster(&text.replace("VENDOR_B", "UNSET")).check_secrets().unwrap_err();
        assert!(error.message.contains("set HIGHWATER_SECRET_UNSET_PASSWORD"), "{error}");
    }
}
