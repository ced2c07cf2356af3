use crate::config::*;

fn parse(flags: &str) -> ParsedConfig {
    let flags: Vec<_> = flags.split(' ').map(str::to_owned).collect();
    let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
    ParsedConfig::parse(&all_options(), &flags, &env)
}

#[tokio::test]
async fn unusable_files_are_reported_with_all_other_errors() {
    let mut parsed = parse(
        "--services --port=no --helloKeyFile=/nowhere/key --controlPlaneHealthCheckCAPath=/nowhere/ca \
             --controlPlaneHealthCheckAddress=https://192.0.2.1/healthz",
    );
    let files = parsed.load_files();
    assert!(files.hello_key.is_none() && files.health_client.is_none());
    let errors = parsed.daemon_config.unwrap_err().0;
    let flags = ["--port", "--helloKeyFile", "--controlPlaneHealthCheckCAPath"];
    assert_eq!(errors.len(), flags.len(), "{errors:?}");
    for (message, name) in errors.iter().zip(flags) {
        assert!(message.starts_with(name), "{name}: {errors:?}");
    }
}

#[tokio::test]
async fn short_key_is_rejected_and_good_key_is_loaded() {
    let good = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let mut good = parse(&format!("--services --helloKeyFile={good}"));
    assert!(good.load_files().hello_key.is_some() && good.daemon_config.is_ok());
    let mut short = parse("--services --helloKeyFile=/proc/sys/kernel/ostype");
    assert!(short.load_files().hello_key.is_none());
    assert!(short.daemon_config.unwrap_err().0[0].contains("too short"));
}
