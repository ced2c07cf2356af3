//! Blocked ports, ARP inspection and a bond that changes its cable: three raft peers beside keepalived, with the interval of the other
//! tables and with its default. They run at the same time, each on a segment of its own.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tests::e2e_hosts::ipv6;
use tests::failover::Verdict;
use tests::failover::client_probes::Watch;
use tests::failover::partition::{Loss, lose};
use tests::failover::vip_owner::VipOwner;
use tests::keepalived::Keepalived;
use tests::lan::Lan;
use tests::lan::netns_lan::MadeLan;
use tests::lan::uplink::{Uplink, cables};
use tests::local::root;
use tests::peers::{Peers, VIP};
use tests::process::run;
use tests::segment::address_history::only_holder;
use tests::segment::arp_counter::{ArpCounter, SentFrames, busiest_second};
use tokio::process::Command;
use tokio::time::sleep;

/// The part that this one runs in the virtual machine.
pub(crate) const GUEST_PART: &str = "switches-guest";
/// Begins the line with its figures; files that it writes are lost.
const GUEST_RESULT: &str = "figures ";
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const REST: Duration = Duration::from_secs(2);
/// Longer than the announcements of a move are repeated.
const REPEATS: Duration = Duration::from_secs(12);
/// ARP inspection shuts a port that sends more frames in a second, by default.
const INSPECTION_LIMIT: usize = 15;

#[derive(Serialize, Deserialize)]
struct Figure {
    what: String,
    /// Whether the value is in milliseconds; otherwise it is a count.
    is_time: bool,
    value: f64,
}

/// The same figures for each of the [`Labs`].
type Columns = (Vec<Figure>, Vec<Figure>, Vec<Figure>);

struct Labs {
    ours: Peers,
    fast: Keepalived,
    default: Keepalived,
    /// Those of keepalived, which has to end first.
    _segments: [MadeLan; 2],
}

impl Labs {
    async fn start(uplink: Option<Uplink>) -> Result<Self> {
        let mut ours = Peers::make(NODES.len()).await?;
        let fast = MadeLan::make(NODES.len()).await?;
        let default = MadeLan::make(NODES.len()).await?;
        for lan in [&ours.lan, &fast, &default] {
            match uplink {
                Some(uplink) => lan.set_uplinks(uplink).await?,
                None => lan.await_link_local_addresses().await?,
            }
        }
        ours.start_all("")?;
        Ok(Self {
            ours,
            fast: Keepalived::start(&fast, &NODES, [VIP, ipv6(100)], "0.1")?,
            default: Keepalived::start(&default, &NODES, [VIP, ipv6(100)], "1")?,
            _segments: [fast, default],
        })
    }
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nthree raft peers, and keepalived with advert_int 0.1 and 1");
    let mut labs = Labs::start(None).await?;
    let Labs { ours, fast, default, .. } = &mut labs;
    let columns =
        tokio::try_join!(blocked_ports(ours), blocked_ports(fast), blocked_ports(default))?;
    report.add(table("Faults: a blocked port", columns));
    let columns = tokio::try_join!(inspection(ours), inspection(fast), inspection(default))?;
    report.add(table("Faults: ARP inspection", columns));
    drop(labs);
    report.add(table("Faults: active-backup, miimon 100, downdelay 200", run_guest().await?));
    Ok(())
}

async fn run_guest() -> Result<Columns> {
    let mut command = Command::new(root().join("tests/platforms/bonds.sh"));
    command.arg(std::env::current_exe()?).args([GUEST_PART, "/dev/null"]);
    let ended = run(command).await?;
    ensure!(ended.status.success(), "in the virtual machine: {}{}", ended.stdout, ended.stderr);
    let figures = ended.stdout.lines().find_map(|line| line.strip_prefix(GUEST_RESULT));
    Ok(serde_json::from_str(figures.context("the virtual machine has printed no figures")?)?)
}

pub(crate) async fn measure_in_guest() -> Result<()> {
    let labs = Labs::start(Some(Uplink::ActiveBackup)).await?;
    let columns: Columns =
        tokio::try_join!(bond(&labs.ours.lan), bond(labs.fast.lan()), bond(labs.default.lan()))?;
    println!("\n{GUEST_RESULT}{}", serde_json::to_string(&columns)?);
    Ok(())
}

async fn blocked_ports(keeper: &mut impl VipOwner) -> Result<Vec<Figure>> {
    let mut watch = Watch::start(keeper.lan(), &[VIP]).await?;
    let verdict = lose(keeper, &mut watch, Loss::OwnerAlone, Duration::from_millis(400)).await?;
    let mut figures = client_figures("the owner's, for 0.4 s", &verdict);

    let standby = if watch.owner().await? == "n1" { "n2" } else { "n1" };
    let mark = watch.mark();
    let blocked = keeper.lan().detach(standby).await?;
    sleep(Duration::from_secs(12)).await;
    blocked.mend();
    watch.steady(REST).await?;
    figures.extend(client_figures("a standby's, for 12 s", &watch.since(&mark)));
    Ok(figures)
}

async fn inspection(keeper: &mut impl VipOwner) -> Result<Vec<Figure>> {
    let lan = keeper.lan().clone();
    // Replies to the clients of the scenario before must not be counted.
    sleep(REST).await;
    let mut counter = ArpCounter::start(&lan).await?;
    keeper.replace(&only_holder(&lan, VIP).await?).await?;
    let mut figures = switch_figures("restart", &counter.listen(REPEATS).await?);

    let owner = only_holder(&lan, VIP).await?;
    let _cut = lan.cut(&owner).await?;
    figures.extend(switch_figures("cable pulled", &counter.listen(REPEATS).await?));
    ensure!(only_holder(&lan, VIP).await? != owner, "nobody has taken over from {owner}");
    Ok(figures)
}

async fn bond(lan: &Lan) -> Result<Vec<Figure>> {
    let watch = Watch::start(lan, &[VIP]).await?;
    let owner = watch.steady(REST).await?;
    let mark = watch.mark();
    for cable in cables(&owner) {
        let cut = lan.cut(&cable).await?;
        sleep(REST).await;
        cut.mend();
        lan.await_both_cables(&owner).await?;
    }
    watch.steady(REST).await?;
    Ok(client_figures("each cable of the owner in turn", &watch.since(&mark)))
}

fn client_figures(fault: &str, verdict: &Verdict) -> Vec<Figure> {
    let unit = Unit::Milliseconds;
    vec![
        count(format!("{fault}: moves"), verdict.moves),
        Figure { what: "  no answer".to_owned(), is_time: true, value: unit.of(verdict.gap()) },
        Figure { what: "  two answer".to_owned(), is_time: true, value: unit.of(verdict.overlap) },
    ]
}

fn switch_figures(fault: &str, sent: &SentFrames) -> Vec<Figure> {
    let peaks: Vec<_> = sent.values().map(|frames| busiest_second(frames).len()).collect();
    let most = peaks.iter().copied().max().unwrap_or_default();
    let shut = peaks.iter().filter(|peak| **peak > INSPECTION_LIMIT).count();
    vec![
        count(format!("{fault}: most frames of a node in a second"), most),
        count(format!("  ports with more than {INSPECTION_LIMIT}"), shut),
    ]
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
fn count(what: String, value: usize) -> Figure {
    Figure { what, is_time: false, value: value as f64 }
}

fn table(title: &str, (ours, fast, default): Columns) -> Table {
    let mut table = Table::new(title, &["ours", "theirs 0.1", "theirs 1"]);
    for ((ours, fast), default) in ours.into_iter().zip(fast).zip(default) {
        let unit = if ours.is_time { Unit::Milliseconds } else { Unit::Count };
        table.line(ours.what, unit, &[ours.value, fast.value, default.value]);
    }
    table
}
