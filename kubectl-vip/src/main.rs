//! Binary `kubectl-vip`, which kubectl runs for `kubectl vip`.

use std::process::ExitCode;

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    shared::resolver::disable_nss_modules();
    let arguments = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    kubectl_vip::run(arguments.collect(), &shared::cli::environment_variables()).await
}
