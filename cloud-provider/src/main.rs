//! Binary `kube-vip-cloud-provider`: assigns addresses to Services of type LoadBalancer.

use cloud_provider::commands::help::PROGRAM;
use cloud_provider::{app, commands, config};
use shared::log::{LogFormat, LogRateLimit};
use std::process::ExitCode;

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    shared::resolver::disable_nss_modules();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let environment = shared::cli::environment_variables();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if let Some(exit_code) = shared::cli::handle_help(&PROGRAM, &words) {
        return exit_code;
    }
    if let Some(exit_code) = commands::run_command(&arguments, &environment).await {
        return exit_code;
    }
    let version = env!("CARGO_PKG_VERSION");
    if let Some(exit_code) = shared::cli::handle_version(&arguments, PROGRAM.name, version) {
        return exit_code;
    }
    if let Some(first) = arguments.first()
        && !first.starts_with('-')
    {
        return shared::cli::exit_with_unknown_command(&PROGRAM, first);
    }
    let host = shared::cli::host_name();
    let identity = shared::cli::unique_name(&host);
    let config = match config::read(&arguments, &environment, &identity) {
        Ok(config) => config,
        Err(error) => return shared::cli::exit_with_usage_error(&error),
    };
    shared::log::start(config.level, LogFormat::default(), LogRateLimit::Unlimited);
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting kube-vip-cloud-provider");
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    let status = match app::run(config, &host).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => shared::cli::exit_with_usage_error(&format!("{error:#}")),
    };
    shared::log::flush();
    status
}
