//! The file for Hetzner Cloud, as users of 0.2.0 still have it, against a cloud that does one action at a time, in modelled time.

use announcer_core::cloud::api_file::{ApiFile, FileCloud};
use anyhow::{Context, Result, anyhow, ensure};
use simulation::cloud::failover::LockingCloud;
use std::time::Duration;
use tests::local::root;
use types::kubernetes::NodeName;

#[test]
fn ten_addresses_move_in_about_ten_times_the_time_of_one_action() -> Result<()> {
    let text =
        std::fs::read_to_string(root().join("tests/compatibility/0.2.0/cloud-api/hetzner.yaml"))?;
    let file =
        ApiFile::parse(&serde_saphyr::from_str(&text)?).map_err(|errors| anyhow!("{errors:?}"))?;
    for (seconds, busy_status) in
        [(1, 423), (1, 409), (1, 422), (4, 422), (8, 423), (8, 422), (8, 400)]
    {
        let cloud = LockingCloud { action_time: Duration::from_secs(seconds), busy_status };
        let run = |count, seed| {
            let api = FileCloud::new(file.clone(), &NodeName("n1".to_owned()));
            cloud
                .fail_over(Box::new(api), count, seed)
                .with_context(|| format!("{cloud:?}, seed {seed}: never ends, or gives up"))
        };
        let (mut one, mut ten, mut requests) = (Duration::ZERO, Duration::ZERO, 0);
        for seed in 0..20 {
            let failover = run(10, seed)?;
            // 422 is reported if it arrives before the first success, and so is a move that shows no effect for 5 s.
            let may_report = busy_status == 422 || seconds > 5;
            ensure!(may_report || !failover.had_problem, "{cloud:?}, seed {seed}");
            (one, ten) = (one.max(run(1, seed)?.time), ten.max(failover.time));
            requests = requests.max(failover.requests);
        }
        println!("{cloud:?}: one in {one:.1?}, ten in {ten:.1?} with {requests} requests");
        ensure!(ten <= cloud.action_time * 14, "{cloud:?}: {ten:?}");
        ensure!(requests < 400, "{cloud:?}: {requests} requests");
    }
    Ok(())
}
