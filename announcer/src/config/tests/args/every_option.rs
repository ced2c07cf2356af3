//! Sets each option as a flag, as a variable and in a file.

use super::*;
use crate::config::cloud::CloudFiles;
use crate::config::options::examples::{example_value, prerequisites};

/// Left out of the tests below, because it names a file.
const CONFIG_FILE_OPTION: &str = "config-file";

const METAL_FILE: &str =
    r#"{"apiKey": "key", "projectID": "p1", "base-url": "https://metal.example"}"#;

type ParseResult = Result<DaemonConfig, ConfigErrors>;

/// Parses the prerequisites of `setting` together with what `configure` adds.
fn parse_with_prerequisites(
    setting: &Setting,
    configure: impl FnOnce(&mut Environment, &mut Vec<String>),
) -> ParseResult {
    let mut env = Environment {
        variables: prerequisites(setting),
        host_name: "n1".to_owned(),
        bgp_password: Some(Ok("in the file".to_owned())),
        cloud_files: Some(CloudFiles {
            provider_config: Some(Ok(METAL_FILE.to_owned())),
            api_file: None,
        }),
        ..Environment::default()
    };
    let mut arguments = Vec::new();
    configure(&mut env, &mut arguments);
    crate::config::parse_config(&arguments, &env)
}

fn by_variable(setting: &Setting, text: &str) -> ParseResult {
    let variable = (setting.variable.to_owned(), text.to_owned());
    parse_with_prerequisites(setting, |env, _| env.variables.push(variable))
}

fn by_flag(setting: &Setting, text: &str) -> ParseResult {
    parse_with_prerequisites(setting, |_, arguments| {
        arguments.push(format!("--{}={text}", setting.flag))
    })
}

/// Sets the option in a file; a key with a dot is written as a nested object.
fn by_key(setting: &Setting, key: &str, text: &str) -> ParseResult {
    let line = format!("{}: {text}\n", key.replace('.', ":\n  "));
    parse_with_prerequisites(setting, |env, arguments| {
        env.config_file = Some(ConfigFile { path: "f.yaml".to_owned(), text: Ok(line) });
        arguments.push("--config-file=f.yaml".to_owned());
    })
}

#[test]
fn flag_variable_and_key_have_the_same_effect() {
    for setting in SETTINGS.iter().filter(|setting| setting.name() != CONFIG_FILE_OPTION) {
        let value = example_value(setting);
        let daemon_config = by_variable(setting, value);
        assert!(daemon_config.is_ok(), "{setting:?}: {daemon_config:?}");
        if !setting.flag.is_empty() {
            assert_eq!(by_flag(setting, value), daemon_config, "{setting:?}");
        }
        for key in setting.keys.iter().chain([&setting.name(), &setting.variable]) {
            assert_eq!(by_key(setting, key, value), daemon_config, "{key} of {setting:?}");
        }
        let unset = parse_with_prerequisites(setting, |_, _| {});
        let has_no_effect = !setting.has_effect();
        assert!(has_no_effect || daemon_config != unset, "{setting:?} has no effect");
    }
}

#[test]
fn explicit_default_is_the_same_as_no_value() {
    // A default that is a description cannot be set; one is the name of another option.
    let is_literal = |setting: &&Setting| {
        !setting.default.contains([' ', '\'']) && setting.default != "vip_interface"
    };
    let all: Vec<_> = SETTINGS.iter().filter(is_literal).collect();
    assert!(all.len() > 50, "{}", all.len());
    for setting in all {
        let mut unset = parse_with_prerequisites(setting, |_, _| {});
        if let Ok(config) = &mut unset {
            // An interval that is set holds for many addresses, too.
            assert!(!config.arp_interval.is_configured);
            config.arp_interval.is_configured = setting.variable == "vip_arpRate";
            // Setting svc_leaderelection explicitly turns off the note that recommends it.
            config.notes.retain(|_| setting.variable != "svc_leaderelection");
        }
        assert_eq!(by_variable(setting, setting.default), unset, "{setting:?}");
    }
}
