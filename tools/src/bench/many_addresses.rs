//! What the owner of 1 to 10,000 addresses costs, and how long its successor needs: beside the last release and MetalLB's speaker.

use crate::idle_footprint::mebibytes;
use crate::many_services::speaker::Speaker;
use crate::many_services::{MOVES, address, await_addresses, create_services, move_pods, settle};
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::process::output;
use tests::released;
use tests::scratch::ScratchFolder;
use tests::segment::capture::Capture;
use tests::segment::frame::Message;
use tests::stats::{now, percentile};

const NODES: u32 = 2;
const MOST: u32 = 10_000;
/// The time over which processor time is measured; /proc counts it in hundredths of a second.
const MEASURED: Duration = Duration::from_secs(40);
/// Takeovers of up to 500 addresses, of which the median counts.
const SMALL_TAKEOVERS: usize = 7;

/// What one program takes with some number of addresses.
#[derive(Debug, Default)]
struct Figures {
    /// Percent of a core.
    at_rest: f64,
    with_changes: f64,
    /// The changes that were made in each second meanwhile.
    changes: f64,
    /// Processor time in user mode and in the kernel from the start until all is reported.
    start: [Duration; 2],
    /// MiB.
    anonymous_memory: f64,
    takeover: Takeover,
}

#[derive(Debug, Default, Clone, Copy)]
struct Takeover {
    /// From the loss of the owner to the first announcement of the last address.
    last_announced: Duration,
    /// Addresses that were announced a second time before that.
    early_repeats: u32,
    /// Processor time of the new owner, until it has written all Services: in user mode, and in the kernel.
    processor_time: [Duration; 2],
}

/// Measures this version, the last release, and MetalLB's speaker.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let (mut to_take, mut hellos) = (Vec::new(), None);
    for count in [1, 500, 1_000, MOST] {
        println!("\n{count} addresses on an API server without a cluster");
        let mut segment = BareSegment::make(NODES as usize).await?;
        create_services(&segment, count, NODES).await?;
        let mut nodes = ["n1", "n2"];
        let this = announcer(&mut segment, None, count, &mut nodes).await?;
        let program = released::folder(released::last()).await?.join("kube-vip");
        let last = announcer(&mut segment, Some(program), count, &mut nodes).await?;
        let mut all = vec![this, last];
        if [500, MOST].contains(&count) {
            all.push(speaker(&segment, count).await?);
        }
        hellos = hellos.or(all.first().map(|this| this.at_rest));
        let mut table = table(count, &all, hellos.unwrap_or_default());
        let by_ip = Unit::Milliseconds.of(add_with_ip(&segment, count).await?);
        table.line("(`ip -batch` adds as many addresses in)", Unit::Milliseconds, &[by_ip]);
        report.add(table);
        to_take.push(Vec::from_iter(all.iter().take(2).map(|figures| figures.takeover)));
    }
    let [.., thousand, most] = to_take.as_slice() else { return Ok(()) };
    let ratio = |(most, thousand): (&Takeover, &Takeover)| {
        let ([most, _], [thousand, _]) = (most.processor_time, thousand.processor_time);
        most.div_duration_f64(thousand)
    };
    let mut table =
        Table::new("To take 10,000 addresses, against 1,000", &["this", released::last()]);
    let ratios = Vec::from_iter(most.iter().zip(thousand).map(ratio));
    table.bounded_line("processor time in user mode, times", Unit::Count, &ratios, 12.0);
    report.add(table);
    Ok(())
}

/// Measures only the owner of most addresses beside MetalLB's speaker, without takeovers.
pub(crate) async fn measure_steady(report: &mut Report) -> Result<()> {
    println!("\n{MOST} addresses on an API server without a cluster");
    let mut segment = BareSegment::make(NODES as usize).await?;
    create_services(&segment, MOST, NODES).await?;
    let nodes = ["n1", "n2"];
    let owner = start_announcers(&mut segment, nodes, MOST).await?;
    let this = steady(&segment, &owner, MOST).await?;
    remove_announcers(&mut segment, nodes).await?;
    let both = [this, speaker(&segment, MOST).await?];
    let of = |figure: fn(&Figures) -> f64| both.each_ref().map(figure);
    let mut table = Table::new(format!("The owner of {MOST} addresses"), &["this", "MetalLB"]);
    table.line("at rest, of one core", Unit::Percent, &of(|figures| figures.at_rest));
    table.line(
        "with changes of EndpointSlices",
        Unit::Percent,
        &of(|figures| figures.with_changes),
    );
    table.line("those changes", Unit::PerSecond, &of(|figures| figures.changes));
    report.add(table);
    Ok(())
}

/// `hellos` is what the owner of one address takes at rest.
fn table(count: u32, all: &[Figures], hellos: f64) -> Table {
    let columns = ["this", released::last(), "MetalLB"];
    let title = format!("The owner of {count} addresses");
    let mut table = Table::new(title, columns.get(..all.len()).unwrap_or_default());
    let of = |figure: fn(&Figures) -> f64| Vec::from_iter(all.iter().map(figure));
    let speaker = all.get(2);
    if count != 1_000 {
        let bound = match (count, all) {
            (1, [_, last]) => last.at_rest,
            _ => 1.0,
        };
        table.bounded_line("at rest, of one core", Unit::Percent, &of(|it| it.at_rest), bound);
        let (what, values) = ("heap and stacks (RssAnon)", of(|it| it.anonymous_memory));
        match speaker {
            Some(it) => {
                table.bounded_line(what, Unit::Mebibytes, &values, it.anonymous_memory / 4.0)
            }
            None => table.line(what, Unit::Mebibytes, &values),
        }
    }
    if let (MOST, Some(speaker)) = (count, speaker) {
        let (what, values) = ("with changes of EndpointSlices", of(|it| it.with_changes));
        table.bounded_line(what, Unit::Percent, &values, speaker.with_changes + hellos);
        table.line("those changes", Unit::PerSecond, &of(|it| it.changes));
    }
    let ours = all.get(..2).unwrap_or_default();
    for (mode, what) in [(0, "processor time of its start: user mode"), (1, "kernel")] {
        let times = ours.iter().filter_map(|it| it.start.get(mode)).map(Duration::as_secs_f64);
        table.line(what, Unit::Seconds, &Vec::from_iter(times));
    }
    let of = |figure: fn(&Takeover) -> f64| {
        Vec::from_iter(ours.iter().map(|figures| figure(&figures.takeover)))
    };
    let times = of(|it| Unit::Milliseconds.of(it.last_announced));
    let bound = if count == MOST { 4_000.0 } else { 600.0 };
    table.bounded_line("it is lost: all are announced after", Unit::Milliseconds, &times, bound);
    table.bounded_line(
        "announced again before that",
        Unit::Count,
        &of(|it| it.early_repeats.into()),
        1.0,
    );
    let user = of(|it| it.processor_time[0].as_secs_f64());
    table.line("the new owner's processor time: user mode", Unit::Seconds, &user);
    table.line("kernel", Unit::Seconds, &of(|it| it.processor_time[1].as_secs_f64()));
    table
}

/// Measures `program`, or that under test. The first of `nodes` is the owner, before and afterwards.
async fn announcer(
    segment: &mut BareSegment,
    program: Option<PathBuf>,
    count: u32,
    nodes: &mut [&str; 2],
) -> Result<Figures> {
    segment.program = program;
    let process = start_announcers(segment, *nodes, count).await?;
    let start = process.user_and_kernel_time()?;
    let figures =
        if count == 1_000 { Figures::default() } else { steady(segment, &process, count).await? };
    let mut takeovers = Vec::new();
    for _ in 0..if count <= 500 { SMALL_TAKEOVERS } else { 1 } {
        takeovers.push(take_over(segment, *nodes, count).await?);
        nodes.reverse();
    }
    remove_announcers(segment, *nodes).await?;
    let times = Vec::from_iter(takeovers.iter().map(|takeover| takeover.last_announced));
    let last = takeovers.pop().unwrap_or_default();
    Ok(Figures {
        takeover: Takeover { last_announced: percentile(&times, 50), ..last },
        start,
        ..figures
    })
}

/// Starts both, and returns the owner's process once it has reported all Services.
async fn start_announcers(
    segment: &mut BareSegment,
    [owner, standby]: [&str; 2],
    count: u32,
) -> Result<PodProcess> {
    segment.start_announcer(owner, &[])?;
    await_addresses(segment, owner, count).await?;
    segment.start_announcer(standby, &[])?;
    settle(segment, true).await.with_context(|| segment.last_lines())?;
    Ok(PodProcess::outside(segment.announcer(owner)?.pid()?))
}

/// Kills them, and removes what they leave in the kernel.
async fn remove_announcers(segment: &mut BareSegment, nodes: [&str; 2]) -> Result<()> {
    for node in nodes {
        segment.announcer(node)?.kill().await?;
        let mut flush = segment.on(node, "sh");
        flush.args(["-c", "ip address flush dev eth0 to 10.200.0.0/16 && nft flush ruleset"]);
        output(flush).await?;
    }
    Ok(())
}

/// Measures MetalLB's speaker.
async fn speaker(segment: &BareSegment, count: u32) -> Result<Figures> {
    let speaker = Speaker::start(segment, "n1", count).await?;
    settle(segment, false).await?;
    steady(segment, &PodProcess::outside(speaker.pid()?), count).await
}

/// Returns the time that the kernel needs for `count` addresses like ours, with nothing else to do.
async fn add_with_ip(segment: &BareSegment, count: u32) -> Result<Duration> {
    let folder = ScratchFolder::new()?;
    let line =
        |number| format!("address add {} dev eth0 valid_lft 60 preferred_lft 0\n", address(number));
    std::fs::write(folder.join("batch"), String::from_iter((0..count).map(line)))?;
    let mut ip = segment.on("n1", "ip");
    ip.arg("-batch").arg(folder.join("batch"));
    let start = Instant::now();
    output(ip).await?;
    Ok(start.elapsed())
}

/// Measures `process` at rest and, with most addresses, while pods move.
async fn steady(segment: &BareSegment, process: &PodProcess, count: u32) -> Result<Figures> {
    let share = || async {
        let before = process.processor_time()?;
        // What is steady is measured over a time: there is no event to await.
        tokio::time::sleep(MEASURED).await;
        let spent = process.processor_time()?.saturating_sub(before);
        anyhow::Ok(spent.div_duration_f64(MEASURED) * 100.0)
    };
    let mut figures = Figures { at_rest: share().await?, ..Figures::default() };
    if count == MOST {
        let before = MOVES.load(Ordering::Relaxed);
        figures.with_changes = tokio::select! {
            ended = move_pods(segment, count, NODES) => ended.map(|()| 0.0),
            share = share() => share,
        }?;
        figures.changes =
            f64::from(MOVES.load(Ordering::Relaxed) - before) / MEASURED.as_secs_f64();
    }
    Ok(Figures { anonymous_memory: mebibytes(process.memory()?.anonymous), ..figures })
}

/// Pulls the cable of the first node until the second has reported all Services.
async fn take_over(
    segment: &mut BareSegment,
    [owner, standby]: [&str; 2],
    count: u32,
) -> Result<Takeover> {
    // The takeover before this one may have stopped it.
    segment.announcer(standby)?.signal("CONT").await?;
    let process = PodProcess::outside(segment.announcer(standby)?.pid()?);
    let (capture, mac) = (Capture::start(segment).await?, segment.mac(standby).await?);
    // Before the time starts, because it waits until the nodes have settled.
    let _fault = segment.begin_fault().await?;
    let [user, kernel] = process.user_and_kernel_time()?;
    let cut_at = now();
    if count > 1 {
        // All nodes have one kernel here, whose lock the old owner would hold while it removes its addresses.
        segment.announcer(owner)?.signal("STOP").await?;
    }
    let cable = segment.cut(owner).await?;
    // Reading the audit log would take a processor from the new owner.
    tokio::time::sleep(Duration::from_secs(1) + Duration::from_millis(u64::from(count) / 2)).await;
    settle(segment, true).await?;
    let [user_after, kernel_after] = process.user_and_kernel_time()?;
    cable.mend();
    let (mut announced, mut repeated) = (BTreeSet::new(), BTreeSet::new());
    for frame in capture.since(cut_at).iter().filter(|frame| frame.mac() == mac) {
        let Message::Arp { sender, .. } = frame.message else { continue };
        if frame.announces(sender.into()) && !announced.insert(sender) {
            repeated.insert(sender);
        }
        if announced.len() == count as usize {
            settle(segment, true).await?;
            return Ok(Takeover {
                last_announced: frame.at.saturating_sub(cut_at),
                early_repeats: u32::try_from(repeated.len())?,
                processor_time: [user_after - user, kernel_after - kernel],
            });
        }
    }
    anyhow::bail!("{standby} has announced {} of {count} addresses", announced.len())
}
