//! Whatever is typed, both programs start with a meaning or say what is wrong.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

mod texts;

use announcer::config::file::ConfigFile;
use libfuzzer_sys::arbitrary::{self, Arbitrary};
use libfuzzer_sys::fuzz_target;
use texts::Text;
use types::settings::Setting;

/// What the text of the file is read as; it is never opened.
const FILE: &str = "settings.yaml";

#[derive(Debug, Arbitrary)]
struct Input {
    arguments: Vec<Argument>,
    environment: Vec<(Name, Text)>,
    host: Text,
    pod_namespace: Option<Text>,
    file: Text,
    peer_password: Option<Text>,
}

#[derive(Debug, Arbitrary)]
enum Argument {
    Flag(u8),
    Assigned(u8, Text),
    Word(Text),
}

#[derive(Debug, Arbitrary)]
enum Name {
    Known(u8),
    Raw(String),
}

fuzz_target!(|input: Input| {
    let announcer = announcer::config::all_options();
    let (arguments, environment) = typed(&input, &announcer);
    let around = announcer::config::Environment {
        variables: environment,
        host_name: input.host.read(),
        pod_namespace: input.pod_namespace.as_ref().map(Text::read),
        config_file: Some(ConfigFile { path: FILE.to_owned(), text: Ok(input.file.read()) }),
        is_start: arguments.len().is_multiple_of(3),
        file_of_start: arguments.len().is_multiple_of(2),
        bgp_password: input.peer_password.as_ref().map(|text| Ok(text.read())),
        cloud_files: Some(announcer::config::cloud::CloudFiles {
            provider_config: Some(Ok(input.file.read())),
            api_file: Some(Ok(input.file.read())),
        }),
    };
    let arguments = [vec![format!("--config-file={FILE}")], arguments].concat();
    check(announcer::config::parse_config(&arguments, &around).map_err(|error| error.0));
    let (arguments, environment) = typed(&input, cloud_provider::config::SETTINGS);
    let read = cloud_provider::config::read(&arguments, &environment, &around.host_name);
    check(read.map_err(|error| error.0));
});

fn check<T>(read: Result<T, Vec<String>>) {
    if let Err(faults) = read {
        assert!(!faults.is_empty() && faults.iter().all(|fault| !fault.is_empty()), "{faults:?}");
    }
}

/// Arguments and environment as the input has them, with the names of `settings`.
fn typed(input: &Input, settings: &[Setting]) -> (Vec<String>, Vec<(String, String)>) {
    let setting = |number: u8| &settings[usize::from(number) % settings.len()];
    let argument = |argument: &Argument| match argument {
        Argument::Flag(number) => format!("--{}", setting(*number).flag),
        Argument::Assigned(number, text) => format!("--{}={}", setting(*number).flag, text.read()),
        Argument::Word(text) => text.read(),
    };
    let name = |name: &Name| match name {
        Name::Known(number) => setting(*number).variable.to_owned(),
        Name::Raw(text) => text.clone(),
    };
    let variable = |(key, text): &(Name, Text)| (name(key), text.read());
    (
        input.arguments.iter().map(argument).collect(),
        input.environment.iter().map(variable).collect(),
    )
}
