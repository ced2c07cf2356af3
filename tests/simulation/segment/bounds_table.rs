//! The bounds of the checker as the table of the layer 2 reference.

use super::api::Claim;
use super::scenario::ms;
use super::time_limits::{GAP_WITHOUT_WITNESS, OVERLAP_BOTH_RESTARTING};
use super::{Circumstances, Run};
use announcer_core::election::fence_time::fence_time;
use std::time::Duration;
use types::kubernetes::Role;

/// The default hello interval.
const INTERVAL: Duration = ms(50);
/// The highest loss that is played, in thousandths.
const HIGHEST_LOSS: u64 = 300;
const HEADER: &str = "\
| fault | no owner | two owners | at 30 % loss: no owner | at 30 % loss: two owners |
| --- | --- | --- | --- | --- |
";

/// Returns a table in Markdown: for each fault, the longest time with no owner and with two that the checker lets pass on five
/// nodes with one address and default settings.
#[must_use]
pub fn bounds_table() -> String {
    let (clean, lossy) = (reference_run(0), reference_run(HIGHEST_LOSS));
    let (any, lossy_gap) = (clean.gap(), lossy.gap());
    let [living, lossy_living] = [any, lossy_gap].map(|gap| gap + clean.wait_for_living_kernel());
    let both = |bound: fn(&Run) -> Duration| [bound(&clean), bound(&lossy)];
    let heard = both(|run| run.overlap_at(INTERVAL, true));
    let restarting = rounded_up(lossy.overlap_restarting()) + " after a lost announcement";
    let rows = [
        ("cable, power or kernel of the owner", [clean.gap_after_silence(), lossy_gap], heard),
        ("the owner and three more nodes at once", [clean.gap_after_rack(), lossy_gap], heard),
        (
            "the owner of two nodes, with no other host on the segment",
            [GAP_WITHOUT_WITNESS, lossy.gap_by_lease()],
            heard,
        ),
        (
            "process of the owner killed or stopped",
            [clean.gap_after_fence(), lossy_living],
            [clean.overlap_asked(), lossy.overlap_paused()],
        ),
        ("handover at shutdown", [clean.gap_planned(), lossy_gap], heard),
        (
            "restart of the owner's process",
            [clean.gap_planned(), lossy_living],
            [clean.overlap_asked(), lossy.overlap_restarting()],
        ),
        ("segment split, and joined again", [any, lossy_gap], heard),
        (
            "multicast lost, unicast kept",
            [any, lossy_gap],
            both(|run| run.overlap_at(INTERVAL, false)),
        ),
        (
            "several faults; the process of one owner is dead or stopped",
            [living, lossy_living],
            both(Run::overlap_paused),
        ),
        (
            "several faults; the process of one owner restarts",
            [living, lossy_living],
            both(Run::overlap_restarting),
        ),
        (
            "several faults; the processes of both owners restart",
            [living, lossy_living],
            [OVERLAP_BOTH_RESTARTING; 2],
        ),
        ("several faults; candidates hear only the router", both(Run::gap_by_lease), heard),
    ];
    let lines = rows.map(|(fault, [gap, lossy_gap], [overlap, lossy_overlap])| {
        let cells = [gap, overlap, lossy_gap].map(rounded_up).join(" | ");
        if lossy_overlap == lossy.overlap_restarting() {
            return format!("| {fault} | {cells} | {restarting} |\n");
        }
        format!("| {fault} | {cells} | {} |\n", rounded_up(lossy_overlap))
    });
    HEADER.to_owned() + &lines.concat()
}

/// Returns a run that is not played, only asked for its bounds.
fn reference_run(loss: u64) -> Run {
    let mut run = Run::new(0, Circumstances::USUAL, None);
    let scene = &mut run.scene;
    (scene.nodes, scene.intervals) = (5, vec![INTERVAL; 5]);
    scene.jitter = ms(1);
    (scene.placing, scene.lateness) = (Duration::from_micros(200), Duration::from_micros(200));
    run.claims = vec![Claim::new(0, 1, Role::Services)];
    run.loss = loss;
    for node in &mut run.nodes {
        node.fence_time = fence_time(INTERVAL);
    }
    run
}

/// Writes a time in milliseconds, or from a second on in tenths of seconds.
fn rounded_up(time: Duration) -> String {
    let millis = time.as_micros().div_ceil(1_000);
    match millis.div_ceil(100) {
        _ if millis < 1_000 => format!("{millis} ms"),
        tenths if tenths.is_multiple_of(10) => format!("{} s", tenths / 10),
        tenths => format!("{}.{} s", tenths / 10, tenths % 10),
    }
}
