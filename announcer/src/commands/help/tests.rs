use super::{MANAGER, PROGRAM};
use crate::commands::{Action, COMMANDS, Command, completion, manifest, sample};
use crate::config::file::ConfigFile;
use crate::config::standalone::start_arguments;
use crate::config::{Environment, ParsedConfig, other_options};
use shared::cli::OUTPUT_FLAG;
use types::help::Page;
use types::settings::{ParsedSettings, Setting};

fn page_of(command: &Command) -> &'static Page {
    PROGRAM.commands.iter().find(|page| page.name == command.name).unwrap()
}

/// Returns the names of the options on `page` and on the pages below it.
fn listed_options(page: &Page) -> Vec<&'static str> {
    let groups = page.all_pages().into_iter().flat_map(|page| (page.options)());
    groups.flat_map(|group| group.settings).map(|setting| setting.name()).collect()
}

#[test]
fn every_command_and_kind_has_a_page() {
    assert_eq!(PROGRAM.commands.len(), COMMANDS.len());
    for command in COMMANDS {
        let page = page_of(command);
        assert!(page.usage[0].contains(&command.kinds.join("|")), "{}", command.name);
        // Shells share a page, because they have no options.
        if !matches!(command.action, Action::PrintCompletion) {
            let kinds: Vec<&str> = page.commands.iter().map(|kind| kind.name).collect();
            assert_eq!(kinds, command.kinds);
        }
    }
}

#[test]
fn manager_lists_each_of_its_options_once() {
    let manager = Command::by_name("manager").unwrap();
    let mut accepted: Vec<&str> = (manager.options)().iter().map(Setting::name).collect();
    let mut listed = listed_options(&MANAGER);
    accepted.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, accepted);
}

#[test]
fn every_option_has_a_name_a_description_and_a_page() {
    let listed = listed_options(&PROGRAM);
    for setting in COMMANDS.iter().flat_map(|command| (command.options)()) {
        assert!(!setting.name().is_empty() && !setting.help.is_empty(), "{setting:?}");
        assert!(listed.contains(&setting.name()), "{setting:?}");
    }
}

fn environment() -> Environment {
    Environment { host_name: "node1".to_owned(), ..Environment::default() }
}

/// Parses the options of the daemon. A file that they name has the sample configuration.
fn assert_valid_config(command: &Command, arguments: &[String]) {
    let (arguments, names_file) = start_arguments(arguments);
    let mut env = environment();
    if names_file {
        let sample = sample::generate(&["config".to_owned()], &env).unwrap();
        env.config_file =
            Some(ConfigFile { path: "config.yaml".to_owned(), text: Ok(sample.yaml) });
        env.is_start = true;
        env.file_of_start = true;
    }
    let mut options = (command.options)();
    for setting in other_options() {
        if !options.contains(setting) {
            options.push(*setting);
        }
    }
    let parsed = ParsedConfig::parse(&options, &arguments, &env);
    assert_eq!(parsed.daemon_config.err(), None, "{arguments:?}");
}

#[test]
fn every_example_parses() {
    let program = PROGRAM;
    let env = environment();
    for example in program.all_pages().into_iter().flat_map(|page| page.examples) {
        let arguments = example.arguments();
        let (name, rest) = arguments.split_first().unwrap();
        let command = Command::by_name(name).unwrap();
        match command.action {
            Action::Announce | Action::Diagnose => assert_valid_config(command, rest),
            Action::Query(query) => {
                let mut parsed = ParsedSettings::parse(&(query.options)(), rest, &[]);
                parsed.get(&OUTPUT_FLAG);
                assert!(parsed.errors.is_empty() && parsed.positional.is_empty(), "{parsed:?}");
            }
            Action::PrintManifest => {
                assert_eq!(manifest::generate(name, rest, &env).err(), None, "{example:?}");
            }
            Action::PrintSample => {
                assert_eq!(sample::generate(rest, &env).err(), None, "{example:?}");
            }
            Action::PrintCompletion => assert_eq!(completion::script(rest).err(), None),
            Action::PrintHelpOrVersion => {
                let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
                match program.help_request(&words) {
                    Some(request) => assert_eq!(request.unknown_command, None),
                    None => assert_eq!(words, ["version"]),
                }
            }
        }
    }
}
