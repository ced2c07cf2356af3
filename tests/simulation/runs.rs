//! Elections, cloud providers that give addresses, nodes on a segment, and BGP sessions, in modelled time: thousands of runs
//! with delays, losses, refusals, pauses, kills and outages.
//!
//! `SEED=n` plays one run again, and `TRACE=1` tells its story; `SIMULATION_SEEDS=n` sets the size of the runs, of
//! which catalog.rs gives each simulation its part.

use anyhow::{Context, Result};
use simulation::allocation::{self, Circumstances, Outcome};
use simulation::bgp;
use simulation::catalog::{CI_SIZE, SIMULATIONS, ending_of};
use simulation::cloud;
use simulation::cluster_id;
use simulation::dhcp::{self, Defect};
use simulation::dsr;
use simulation::edits;
use simulation::election::run;
use simulation::forwarding::{self, Ending};
use simulation::overload::{self, Requests};
use simulation::regrouping::{self, OldNodes};
use simulation::segment;
use std::collections::BTreeSet;
use std::time::Duration;

/// Seeds that have shown a fault; they are always played.
#[rustfmt::skip]
const SEGMENT_REGRESSIONS: &[u64] = &[
    818, 983, 1_333, 3_701, 5_803, 6_122, 12_051, 12_706, 18_527,
    // A repeating silence moved a group too often.
    4_325, 9_503, 15_372, 19_776, 20_126, 21_939, 25_618, 28_435, 37_912, 43_437, 44_489, 47_325,
    51_382, 62_638, 64_810, 71_185, 82_328, 83_677, 85_214, 85_472, 88_998,
    // Two owners while the loss ended.
    72_776,
    // A member was probed like a slow host.
    31_451,
    // A clock stood still in the pause after a duplicate name.
    79_945,
    // The only node on the router's side of a split yielded to the Lease.
    36_340, 66_707, 77_266,
    // A restarting node had only the second address of a group.
    606,
    // Two overlaps were taken for one, and different addresses for the same.
    14_372, 32_421,
    // Addresses that a member had given up were found free three a second.
    17_207,
];

/// The same for raft peers.
#[rustfmt::skip]
const RAFT_REGRESSIONS: &[u64] = &[
    // A repeating silence moved the group too often.
    9_190, 15_372, 19_776, 20_126, 21_939, 25_618, 28_435, 29_000, 47_325,
    // Two owners that had no way to learn of each other.
    19_764, 19_851, 23_795, 32_637,
    // One lost hello and slow answers moved the group.
    27_484,
    // Two owners that had lost sight of each other without multicast.
    18_825,
    // The fences of two nodes, one after the other, were taken for one.
    3_742,
];

/// The same behind a switch that inspects ARP.
const HARMLESS_REGRESSIONS: &[u64] = &[1_075, 3_117, 5_341, 7_808, 8_669];

/// The same for restarts on a bad segment.
const RESTART_REGRESSIONS: &[u64] =
    &[65, 482, 540, 650, 880, 892, 1_261, 1_533, 1_592, 1_676, 1_780, 2_044, 2_771, 88_537];

/// Seeds of the cloud that have shown a fault.
const CLOUD_REGRESSIONS: &[u64] = &[3_825];

fn number(name: &str) -> Result<Option<u64>> {
    let Ok(text) = std::env::var(name) else { return Ok(None) };
    Ok(Some(text.parse().with_context(|| format!("{name}={text} is not a number"))?))
}

/// Returns how many seeds of the simulation `name` are played.
fn seeds_of(name: &str) -> Result<u64> {
    let simulation = SIMULATIONS.iter().find(|simulation| simulation.name == name);
    let simulation = simulation.with_context(|| format!("the catalog has no simulation {name}"))?;
    Ok(simulation.seeds(number("SIMULATION_SEEDS")?.unwrap_or(CI_SIZE)))
}

#[test]
fn at_most_one_leader_and_one_without_faults() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        println!("seed {seed}: {:?}", run(seed)?);
        return Ok(());
    }
    let runs = seeds_of("election")?;
    let mut terms = 0;
    for seed in 0..runs {
        terms += run(seed)?.terms;
    }
    println!("seeds 0 to {runs}: {terms} terms, never two leaders");
    assert!(
        terms as u64 > runs,
        "{terms} terms in {runs} runs: hardly anybody ever led, so this proves nothing"
    );
    Ok(())
}

#[test]
fn lease_election_is_deterministic() -> Result<()> {
    for seed in [0, 1, 4711] {
        assert_eq!(run(seed)?, run(seed)?);
    }
    Ok(())
}

#[test]
fn allocation_never_duplicates_or_loses_an_address() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        let (trace, outcome) = allocation::tell(seed, Circumstances::USUAL);
        println!("{}", trace.join("\n"));
        println!("seed {seed}: {:?}", outcome?);
        return Ok(());
    }
    let runs = seeds_of("allocation")?;
    let mut all = Outcome::default();
    for seed in 0..runs {
        all = all.and(allocation::run(seed, Circumstances::USUAL)?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    let runs = usize::try_from(runs)?;
    assert!(all.terms > runs && all.writes > runs, "hardly anything happened: {all:?}");
    assert!(all.late > 0 && all.outdated > 0, "nothing was ever late: {all:?}");
    Ok(())
}

#[test]
fn allocation_with_named_pools_and_keys_never_duplicates_an_address() -> Result<()> {
    let circumstances = Circumstances { has_named_pools: true, ..Circumstances::USUAL };
    if let Some(seed) = number("SEED")? {
        let (trace, outcome) = allocation::tell(seed, circumstances);
        println!("{}", trace.join("\n"));
        outcome?;
        return Ok(());
    }
    let regressions = [3_928, 117_509, 1_009_903];
    for seed in (0..seeds_of("named-pools")?).chain(regressions) {
        allocation::run(seed, circumstances)?;
    }
    Ok(())
}

#[test]
fn allocation_goes_on_beside_a_dead_webhook_and_an_operator() -> Result<()> {
    let circumstances = Circumstances { has_other_programs: true, ..Circumstances::USUAL };
    if let Some(seed) = number("SEED")? {
        let (trace, outcome) = allocation::tell(seed, circumstances);
        println!("{}", trace.join("\n"));
        outcome?;
        return Ok(());
    }
    let runs = seeds_of("other-programs")?;
    let regressions = [4_303, 117_594];
    for seed in (0..runs).chain(regressions) {
        allocation::run(seed, circumstances)?;
    }
    Ok(())
}

#[test]
fn allocation_follows_edits_alike_with_and_without_a_leader() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return Ok(allocation::edit_rounds::run(seed)?);
    }
    let regressions = [
        1_460, 1_944, 2_190, 2_239, 2_481, 2_752, 2_772, 3_017, 3_166, 4_292, 4_733, 6_342, 6_414,
        7_056, 9_989, 11_117, 17_852, 20_347,
    ];
    for seed in (0..seeds_of("service-edits")?).chain(regressions) {
        allocation::edit_rounds::run(seed)?;
    }
    Ok(())
}

#[test]
fn allocation_follows_removed_requests_and_restores_alike_with_and_without_a_leader() -> Result<()>
{
    if let Some(seed) = number("SEED")? {
        return Ok(allocation::edit_rounds::run_with_reports(seed)?);
    }
    let regressions = [
        183, 233, 298, 702, 794, 1_050, 1_987, 2_243, 5_361, 7_870, 9_549, 9_579, 23_314, 110_271,
        200_241, 208_341, 209_616, 210_439, 232_465, 233_482, 246_977, 258_609, 272_632, 303_229,
        374_289, 513_189, 624_194, 673_827, 1_011_693,
    ];
    for seed in (0..seeds_of("restores")?).chain(regressions) {
        allocation::edit_rounds::run_with_reports(seed)?;
    }
    Ok(())
}

#[test]
fn checker_notices_duplicate_allocation() {
    let careless = [
        Circumstances { compares: false, ..Circumstances::USUAL },
        Circumstances { compares: false, checks_leadership: false, ..Circumstances::USUAL },
    ];
    for circumstances in careless {
        // About one seed in 200 has such a write, and each change of the provider draws other runs.
        let noticed = (0..1500).any(|seed| allocation::run(seed, circumstances).is_err());
        assert!(noticed, "{circumstances:?}");
    }
}

#[test]
fn allocation_is_deterministic() -> Result<()> {
    for seed in [0, 1, 4711] {
        assert_eq!(
            allocation::run(seed, Circumstances::USUAL)?,
            allocation::run(seed, Circumstances::USUAL)?
        );
    }
    Ok(())
}

/// Runs one seed of the segment simulation, and prints its trace if `TRACE` is set. With
/// `NO_PREFERRED_NODES=1` it is played as the seeds are that have shown a fault.
#[expect(clippy::print_stdout, reason = "the trace is the output")]
fn replay_segment(seed: u64, mut circumstances: segment::Circumstances) -> Result<()> {
    if number("NO_PREFERRED_NODES")?.is_some() {
        circumstances = circumstances.for_regressions();
    }
    let (trace, outcome) = segment::tell(seed, circumstances);
    if number("TRACE")?.is_some() {
        println!("{}", trace.join("\n"));
    }
    println!("seed {seed}: {:?}", outcome?);
    Ok(())
}

#[test]
fn gaps_and_overlaps_stay_within_bounds() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::USUAL);
    }
    let runs = seeds_of("segment")?;
    let mut all = segment::Outcome::default();
    // Unlike the regression seeds below, this one needs today's scenes, which have preferred nodes.
    let offer_is_lost = [3_705];
    for seed in (0..runs).chain(offer_is_lost) {
        all = all.and(segment::run(seed, segment::Circumstances::USUAL)?);
    }
    for seed in SEGMENT_REGRESSIONS {
        all = all.and(segment::run(*seed, segment::Circumstances::USUAL.for_regressions())?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    let runs = usize::try_from(runs)?;
    let moves = all.moves;
    assert!(moves.free > runs && moves.silence * 2 > runs, "hardly anything happened: {moves:?}");
    assert!(moves.given > 0 && moves.released > 0 && moves.lapsed > 0, "{moves:?}");
    assert!(moves.preferred > 0, "nothing went to a preferred node: {moves:?}");
    Ok(())
}

#[test]
fn restarting_kernel_soon_yields_to_a_new_owner() -> Result<()> {
    let restarts = segment::Circumstances::RESTARTS;
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, restarts);
    }
    let runs = seeds_of("restarts")?;
    let mut all = segment::Outcome::default();
    for seed in 0..runs {
        all = all.and(segment::run(seed, restarts)?);
    }
    for seed in RESTART_REGRESSIONS {
        all = all.and(segment::run(*seed, restarts.for_regressions())?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    assert!(
        all.moves.restarted > 0 && !all.restart_overlap.is_zero(),
        "hardly anything happened: {all:?}"
    );
    Ok(())
}

#[test]
fn restarting_kernel_that_was_cut_off_yields_to_the_next_announcement() -> Result<()> {
    let slow_restart = segment::Circumstances::SLOW_RESTART;
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, slow_restart);
    }
    let mut all = segment::Outcome::default();
    for seed in 0..seeds_of("slow-restart")? {
        all = all.and(segment::run(seed, slow_restart)?);
    }
    assert!(all.restart_overlap > Duration::from_secs(1), "hardly anything happened: {all:?}");
    Ok(())
}

#[test]
fn raft_gaps_and_overlaps_stay_within_bounds() -> Result<()> {
    let standalone = segment::Circumstances::STANDALONE;
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, standalone);
    }
    let runs = seeds_of("raft")?;
    let mut all = segment::Outcome::default();
    for seed in (0..runs).chain(RAFT_REGRESSIONS.iter().copied()) {
        all = all.and(segment::run(seed, standalone)?);
    }
    // A late answer of a member that was not heard yet made the probes slow.
    segment::run(2_489, standalone)?;
    println!("seeds 0 to {runs}: {all:?}");
    let (runs, moves) = (usize::try_from(runs)?, all.moves);
    assert!(moves.silence * 4 > runs, "hardly anything happened: {moves:?}");
    assert!(moves.given > 0 && moves.released > 0 && moves.lapsed > 0, "{moves:?}");
    Ok(())
}

#[test]
fn bad_cable_is_found_and_takes_nothing() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::BAD_CABLE);
    }
    for seed in 0..seeds_of("bad-cable")? {
        segment::run(seed, segment::Circumstances::BAD_CABLE)?;
    }
    Ok(())
}

#[test]
fn routed_group_waits_for_its_restarting_owner() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::ROUTED_RESTART);
    }
    for seed in 0..seeds_of("routed-restart")? {
        segment::run(seed, segment::Circumstances::ROUTED_RESTART)?;
    }
    Ok(())
}

#[test]
fn killed_owner_is_replaced_early_only_if_its_fence_yields() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::KILLED_OWNER);
    }
    for seed in 0..seeds_of("killed-owner")? {
        segment::run(seed, segment::Circumstances::KILLED_OWNER)?;
    }
    Ok(())
}

#[test]
fn standby_that_returns_to_the_segment_takes_nothing() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::standby_cut(seed));
    }
    for seed in 0..seeds_of("standby")? {
        segment::run(seed, segment::Circumstances::standby_cut(seed))?;
    }
    Ok(())
}

#[test]
fn address_moves_only_when_its_owner_cannot_serve_and_no_port_is_shut() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        return replay_segment(seed, segment::Circumstances::HARMLESS);
    }
    let runs = seeds_of("harmless")?;
    // Unlike the regression seeds below, this one needs today's scenes, which have preferred nodes.
    let pause_after_full_budget = [3_443];
    for seed in (0..runs).chain(pause_after_full_budget) {
        segment::run(seed, segment::Circumstances::HARMLESS)?;
    }
    for seed in HARMLESS_REGRESSIONS {
        segment::run(*seed, segment::Circumstances::HARMLESS.for_regressions())?;
    }
    Ok(())
}

#[test]
fn connections_survive_moves_and_restarts() -> Result<()> {
    let runs = seeds_of("forwarding")?;
    for seed in number("SEED")?.map_or(0..runs, |seed| seed..seed + 1) {
        assert!(forwarding::run(seed, ending_of(seed))? > 0, "seed {seed}: nothing was forwarded");
    }
    Ok(())
}

#[test]
fn address_has_one_owner_however_nodes_group_it() -> Result<()> {
    let runs = seeds_of("regrouping")?;
    let regressions = [240, 368, 492, 3_138, 4_220, 4_304, 5_596, 6_048];
    let all = Vec::from_iter((0..runs).chain(regressions));
    for seed in number("SEED")?.map_or(all, |seed| vec![seed]) {
        regrouping::run(seed, OldNodes::Upgraded)?;
    }
    Ok(())
}

#[test]
fn edit_moves_an_address_only_if_it_must_and_leaves_a_former_owner() -> Result<()> {
    let runs = seeds_of("moves")?;
    let (mut stayed, mut moved) = (0, 0);
    let regressions = [
        102, 1_653, 2_828, 4_382, 8_531, 8_732, 9_394, 9_742, 9_864, 12_528, 12_652, 14_873,
        20_860, 22_382, 26_361, 39_411, 45_536, 58_224, 58_623, 62_599, 63_067, 75_634, 79_575,
        82_625, 91_145, 94_501, 94_515, 97_424, 133_158, 147_489, 159_912,
    ];
    let all = Vec::from_iter((0..runs).chain(regressions));
    for seed in number("SEED")?.map_or(all, |seed| vec![seed]) {
        let outcome = regrouping::moves::run(seed)?;
        stayed += outcome.stayed;
        moved += outcome.moved;
    }
    assert!(number("SEED")?.is_some() || stayed > 0 && moved > 0, "{stayed} and {moved}");
    Ok(())
}

#[test]
fn checker_notices_an_owner_for_each_grouping() {
    let mut violations = (0..50).filter_map(|seed| regrouping::run(seed, OldNodes::All).err());
    assert!(violations.any(|violation| violation.sentence.contains("has 2 owners")));
}

/// Seeds with a few nodes and the kinds of overload that the first ten do not have. The last has routed groups.
const OVERLOAD_SEEDS: [u64; 5] = [11, 22, 33, 44, 101];

#[test]
fn segment_of_up_to_250_owners_recovers_from_an_overload() -> Result<()> {
    let all = Vec::from_iter((0..seeds_of("overload")?).chain(OVERLOAD_SEEDS));
    for seed in number("SEED")?.map_or(all, |seed| vec![seed]) {
        let outcome = overload::run(seed, Requests::Limited)?;
        println!("seed {seed}: {outcome:?}");
        assert!(outcome.frames_at_worst > outcome.frames_at_rest, "seed {seed} has no overload");
    }
    Ok(())
}

#[test]
fn checker_notices_a_storm_of_hellos() {
    let with_few_nodes = (0..100).filter(|seed| seed % 10 < 5);
    let mut violations =
        with_few_nodes.filter_map(|seed| overload::run(seed, Requests::Unlimited).err());
    assert!(violations.any(|violation| violation.sentence.contains("at rest")));
}

/// Seeds that have shown a fault.
const DSR_REGRESSIONS: &[u64] = &[3_028, 8_761, 12_823, 23_980, 83_857];

#[test]
fn dsr_has_no_loop_no_reset_and_no_share_on_a_lost_node() -> Result<()> {
    let runs = seeds_of("dsr")?;
    let all = DSR_REGRESSIONS.iter().copied().chain(0..runs).collect();
    let seeds: Vec<u64> = number("SEED")?.map_or(all, |seed| vec![seed]);
    let results = seeds.iter().map(|seed| dsr::run(*seed, None));
    let (passed, failed): (Vec<_>, Vec<_>) = results.partition(Result::is_ok);
    let failures: Vec<_> =
        failed.into_iter().flat_map(Result::err).map(|failure| failure.to_string()).collect();
    assert!(failures.is_empty(), "{} failed:\n{}", failures.len(), failures.join("\n"));
    assert!(
        seeds.len() == 1 || passed.into_iter().flatten().sum::<u64>() > 0,
        "nothing was passed on"
    );
    Ok(())
}

#[test]
fn checker_notices_defects_of_dsr() {
    for (defect, sentence) in [
        (dsr::Defect::NoHold, "was reset"),
        (dsr::Defect::DeadKernelsAnswer, "still has a share"),
        (dsr::Defect::NoProxyCheck, "before its kube-proxy"),
    ] {
        let mut violations = (0..300).filter_map(|seed| dsr::run(seed, Some(defect)).err());
        assert!(violations.any(|violation| violation.sentence.contains(sentence)), "{defect:?}");
    }
}

#[test]
fn dhcp_addresses_are_always_leased_and_no_lease_leaks() -> Result<()> {
    let all = 0..seeds_of("dhcp")?;
    let mut seeds = number("SEED")?.map_or(all, |seed| seed..seed + 1);
    Ok(seeds.try_for_each(|seed| dhcp::run(seed, None))?)
}

#[test]
fn dhcp_leases_outlast_harmless_changes_and_follow_a_new_network() -> Result<()> {
    let all = 0..seeds_of("dhcp-networks")?;
    let mut seeds = number("SEED")?.map_or(all, |seed| seed..seed + 1);
    Ok(seeds.try_for_each(dhcp::network_changes::run)?)
}

/// Seeds that have shown a fault.
const EDITS_REGRESSIONS: &[u64] = &[
    529, 601, 663, 982, 1_178, 1_451, 1_749, 1_759, 1_791, 1_863, 1_929, 1_965, 3_138, 3_159,
    3_184, 3_329, 3_832, 4_097, 5_783, 6_007, 7_162, 7_203, 8_591, 9_371, 9_412, 10_030, 12_448,
    16_605, 24_462, 57_541, 64_673, 67_279, 71_995, 73_064, 80_317, 83_567, 88_411, 95_100, 97_657,
    98_694,
];

#[test]
fn network_agrees_with_services_after_any_edits() -> Result<()> {
    let all = EDITS_REGRESSIONS.iter().copied().chain(0..seeds_of("edits")?);
    play_edits(all, edits::Circumstances::default())
}

#[test]
fn addresses_follow_edits_of_pools_and_labels() -> Result<()> {
    let count = seeds_of("pool-edits")?;
    play_edits(0..count, edits::Circumstances::POOLS)
}

/// Plays `all` seeds, or only the one in `SEED`.
fn play_edits(all: impl Iterator<Item = u64>, circumstances: edits::Circumstances) -> Result<()> {
    let seeds =
        number("SEED")?.map_or_else(|| all.collect(), |seed| BTreeSet::from([seed])).into_iter();
    let circumstances =
        edits::Circumstances { traces: std::env::var_os("TRACE").is_some(), ..circumstances };
    let failures: Vec<_> =
        seeds.filter_map(|seed| Some(edits::run(seed, circumstances).err()?.to_string())).collect();
    anyhow::ensure!(
        failures.is_empty(),
        "{} seeds failed:\n{}",
        failures.len(),
        failures.join("\n")
    );
    Ok(())
}

#[test]
fn checker_notices_lease_that_outlives_its_service() {
    let circumstances =
        edits::Circumstances { defect: Some(Defect::NoRelease), ..edits::Circumstances::default() };
    let is_noticed = |seed| {
        edits::run(seed, circumstances)
            .is_err_and(|violation| violation.sentence.contains("servers have leased"))
    };
    assert!((0..10).any(is_noticed));
}

#[test]
fn checker_notices_short_or_leaked_dhcp_lease() {
    for (defect, text) in
        [(Defect::ShortLeases, "without a lease"), (Defect::NoRelease, "leases are left")]
    {
        assert!(dhcp::run(0, Some(defect)).unwrap_err().sentence.contains(text), "{defect:?}");
    }
}

#[test]
fn checker_notices_broken_connection() {
    assert!((0..10).all(|seed| forwarding::run(seed, Ending::TableLost).is_err()));
}

#[test]
fn checker_notices_gaps_and_overlaps() {
    let usual = segment::Circumstances::USUAL;
    for circumstances in [
        segment::Circumstances { fences: false, ..usual },
        segment::Circumstances { kernels_answer: false, ..usual },
        segment::Circumstances { places: false, ..usual },
    ] {
        let noticed = (0..300).any(|seed| segment::run(seed, circumstances).is_err());
        assert!(noticed, "{circumstances:?}");
    }
}

#[test]
fn checker_notices_missing_announcements_beside_a_restarting_node_under_loss() {
    let circumstances = segment::Circumstances {
        announcement_interval: Duration::from_secs(60),
        ..segment::Circumstances::SLOW_RESTART
    };
    let mut violations = (0..50).filter_map(|seed| segment::run(seed, circumstances).err());
    assert!(violations.any(|violation| {
        let loss = violation.sentence.split_once("(Restarting, loss ").map(|(_, loss)| loss);
        let loss = loss.and_then(|loss| loss.trim_end_matches(')').parse::<u64>().ok());
        loss.is_some_and(|loss| loss >= 150)
    }));
}

#[test]
fn checker_notices_claim_that_stays_away_from_its_preferred_node() {
    let circumstances = segment::Circumstances {
        preferences: segment::Preferences::Untold,
        ..segment::Circumstances::USUAL
    };
    let mut violations = (0..100).filter_map(|seed| segment::run(seed, circumstances).err());
    assert!(violations.any(|violation| violation.sentence.contains("not on a preferred node")));
}

#[test]
fn layer_2_page_states_the_checked_bounds() {
    let table = segment::bounds_table();
    let page = include_str!("../../docs/development/internals/layer2.md");
    assert!(
        page.contains(&format!("\n\n{table}\n")),
        "docs/development/internals/layer2.md must have this table:\n{table}"
    );
}

#[test]
fn segment_is_deterministic() -> Result<()> {
    for seed in [0, 1, 4711] {
        let usual = segment::Circumstances::USUAL;
        assert_eq!(segment::run(seed, usual)?, segment::run(seed, usual)?);
    }
    Ok(())
}

#[test]
fn address_has_one_owner_when_kubernetes_service_changes() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        println!("seed {seed}: {:?}", cluster_id::run(seed, true)?);
        return Ok(());
    }
    let runs = seeds_of("cluster-id")?;
    let mut all = cluster_id::Outcome::default();
    for seed in 0..runs {
        all = all.and(cluster_id::run(seed, true)?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    assert!(all.replaced > 0 && all.deleted > 0 && all.followed > 0, "{all:?}");
    Ok(())
}

#[test]
fn checker_notices_cluster_id_following_kubernetes_service() {
    assert!((0..50).any(|seed| cluster_id::run(seed, false).is_err()));
}

#[test]
fn bgp_neighbor_table_converges_and_keeps_stable_routes() -> Result<()> {
    let usual = bgp::Circumstances::USUAL;
    if let Some(seed) = number("SEED")? {
        let (trace, outcome) = bgp::tell(seed, usual);
        println!("{}", trace.join("\n"));
        println!("seed {seed}: {:?}", outcome?);
        return Ok(());
    }
    let runs = seeds_of("bgp")?;
    let mut all = bgp::Outcome::default();
    for seed in 0..runs {
        all = all.and(bgp::run(seed, usual)?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    assert!(all.sessions > 4 * runs && all.renewed > 0, "hardly anything happened: {all:?}");
    Ok(())
}

/// In this run a delayed attempt of the peer replaces a connection that is already established there.
#[test]
fn bgp_keeps_routes_when_an_old_connection_attempt_arrives_late() -> Result<()> {
    bgp::run(6917, bgp::Circumstances::USUAL)?;
    Ok(())
}

#[test]
fn checker_notices_lost_bgp_route() {
    let hasty = bgp::Circumstances { defers_end_of_rib: false };
    assert!((0..300).any(|seed| bgp::run(seed, hasty).is_err()));
}

#[test]
fn bgp_is_deterministic() -> Result<()> {
    for seed in [0, 1, 4711] {
        let usual = bgp::Circumstances::USUAL;
        assert_eq!(bgp::run(seed, usual)?, bgp::run(seed, usual)?);
    }
    Ok(())
}

#[test]
fn cloud_address_is_never_leaked_doubled_or_left_on_dead_device() -> Result<()> {
    if let Some(seed) = number("SEED")? {
        let (trace, outcome) = cloud::tell(seed, cloud::Circumstances::USUAL);
        println!("{}", trace.join("\n"));
        println!("seed {seed}: {:?}", outcome?);
        return Ok(());
    }
    let runs = seeds_of("cloud")?;
    let mut all = cloud::Outcome::default();
    for seed in (0..runs).chain(CLOUD_REGRESSIONS.iter().copied()) {
        all.add(cloud::run(seed, cloud::Circumstances::USUAL)?);
    }
    println!("seeds 0 to {runs}: {all:?}");
    for what in
        ["reserved", "released", "providers killed", "announcers killed", "two owners", "timeouts"]
    {
        assert!(
            all.counts.get(what).is_some_and(|count| *count >= runs),
            "hardly any {what}: {all:?}"
        );
    }
    assert_eq!(all.faults.len(), 11, "not every fault has happened: {all:?}");
    Ok(())
}

#[test]
fn checker_notices_duplicate_reservation_and_wrong_device() {
    let usual = cloud::Circumstances::USUAL;
    let careless = [
        (
            cloud::Circumstances { longest_delay: std::time::Duration::from_secs(200), ..usual },
            "second reservation",
        ),
        (cloud::Circumstances { rechecks: false, ..usual }, "its owner is"),
    ];
    for (circumstances, expected) in careless {
        let is_noticed = |seed| {
            cloud::run(seed, circumstances)
                .is_err_and(|violation| violation.sentence.contains(expected))
        };
        assert!((0..1000).any(is_noticed), "{circumstances:?}");
    }
}

/// Returns what the program `seeds` prints with these variables.
fn output_of_seeds(variables: &[(&str, &str)]) -> Result<String> {
    let progress = format!("{}/seeds-{}.json", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_seeds"));
    let ended = command.arg(progress).env_clear().envs(variables.iter().copied()).output()?;
    anyhow::ensure!(ended.status.success(), "{ended:?}");
    Ok(String::from_utf8(ended.stdout)?)
}

#[test]
fn soak_plays_fewer_seeds_of_a_slow_simulation_unless_it_is_named() -> Result<()> {
    let all = output_of_seeds(&[("SEEDS", "4")])?;
    for (name, count) in [("election", 4), ("named-pools", 1), ("overload", 0)] {
        assert!(
            all.contains(&format!("\n{name}: played the seeds from 0 up to {count}\n")),
            "{all}"
        );
    }
    let named = output_of_seeds(&[("SEEDS", "4"), ("SIMULATION", "named-pools")])?;
    assert!(named.contains("named-pools: played the seeds from 0 up to 4\n"), "{named}");
    Ok(())
}
