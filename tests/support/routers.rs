//! Routers that speak BGP, each on a host of its own: FRR, BIRD 2 and GoBGP (Debian packages frr, bird2 and gobgpd). They tell
//! what they have learned as values.
//!
//! ```text
//!   zebra, bgpd, bfdd    bird    gobgpd       with a configuration made from a PeerConfig for each neighbor
//!         |               |        |
//!       vtysh           birdc    gobgp        asked through sockets in a folder of the router's own
//! ```

mod bird;
#[expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]
mod frr;
#[expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]
mod gobgp;
mod path;

pub use frr::start_daemons as start_frr;
pub use path::Path;

use crate::cluster::wait;
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use announcer_core::model::bgp_peer::{NextHops, PeerConfig, PeerName, RouterId, UpdateSource};
use anyhow::{Result, ensure};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::process::Command;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::peer_options::PeerOptions;

/// How long a router may take until it answers.
const START: Duration = Duration::from_secs(20);

/// The programs that a router can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// FRRouting: zebra, bgpd and, where a peer asks for it, bfdd.
    Frr,
    /// BIRD 2.
    Bird,
    /// GoBGP. It puts nothing into the kernel's table, and does not know BFD.
    Gobgp,
}

impl Program {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Frr, Self::Bird, Self::Gobgp];
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Frr => "FRR",
            Self::Bird => "BIRD",
            Self::Gobgp => "GoBGP",
        })
    }
}

/// A session as a router of AS `own` has it with `name` of AS `theirs`, both families in it and nothing special about it.
#[must_use]
pub fn neighbor(name: PeerName, own: AsNumber, theirs: AsNumber) -> PeerConfig {
    PeerConfig {
        name,
        options: PeerOptions { peer_as: Some(theirs), ..PeerOptions::default() },
        local_as: own,
        router_id: RouterId(Ipv4Addr::new(10, 0, 0, 1)),
        update_source: UpdateSource::default(),
        families: [Family::V4, Family::V6].into(),
        next_hops: NextHops::default(),
        hold_time: Some(Duration::from_secs(30)),
        keepalive: Duration::from_secs(10),
        is_off_link: false,
    }
}

/// Waits until the kernel of a router sends packets for `address` by `count` next hops; `on` makes the commands of its host. That is
/// later than in the table of BGP, and a connection of the time between may find itself at another node, which resets it.
///
/// # Errors
/// It does not within `timeout`.
pub async fn next_hops_in_kernel(
    on: impl Fn(&str) -> Command,
    address: IpAddr,
    count: usize,
    timeout: Duration,
) -> Result<()> {
    let what = format!("{count} next hops to {address} in the router's kernel");
    wait::answer(&what, timeout, || {
        let mut command = on("ip");
        command.args([
            if address.is_ipv4() { "-4" } else { "-6" },
            "route",
            "show",
            &address.to_string(),
        ]);
        async {
            let route = output(command).await?;
            let hops = route.matches("via ").count();
            ensure!(hops == count, "there are {hops}: {route}");
            Ok(())
        }
    })
    .await
}

/// A running router; it ends with this value, as with the thread that made it.
#[derive(Debug)]
pub struct Router {
    program: Program,
    running: Running,
    folder: ScratchFolder,
}

impl Router {
    /// Starts `program` by the command that `on` makes of a program's name: that is the host it runs on. `peers` are its sessions as
    /// it sees them: `local_as` and `router_id` are its own, the same in all of them. It takes every route.
    ///
    /// # Errors
    /// It is not installed, or does not take the configuration; the sentence has what it said.
    pub async fn start(
        program: Program,
        on: impl Fn(&str) -> Command,
        peers: &[PeerConfig],
    ) -> Result<Self> {
        let config = match program {
            Program::Frr => frr::config(peers)?,
            Program::Bird => bird::config(peers)?,
            Program::Gobgp => gobgp::config(peers)?,
        };
        Self::configured(program, on, &config).await
    }

    /// Starts `program` on that host with `config`, written as its users write it.
    ///
    /// # Errors
    /// It is not installed, or does not take the configuration; the sentence has what it said.
    pub async fn configured(
        program: Program,
        on: impl Fn(&str) -> Command,
        config: &str,
    ) -> Result<Self> {
        let folder = ScratchFolder::new()?;
        let mut running = match program {
            Program::Frr => frr::start(on, &folder, config)?,
            Program::Bird => bird::start(on, &folder, config)?,
            Program::Gobgp => gobgp::start(on, &folder, config)?,
        };
        let sign = match program {
            Program::Frr => "starting: vty@0, bgp@",
            Program::Bird => "<INFO> Started",
            Program::Gobgp => "Finished reading the config file",
        };
        let started = |line: &str| line.contains(sign).then_some(());
        running.line(0, started, "its start", START).await?;
        Ok(Self { program, running, folder })
    }

    /// What runs here.
    #[must_use]
    pub const fn program(&self) -> Program {
        self.program
    }

    /// The process: to be killed, or asked what it said.
    pub const fn process(&mut self) -> &mut Running {
        &mut self.running
    }

    /// Every prefix of `family` that it was told by a peer.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn prefixes(&self, family: Family) -> Result<BTreeSet<IpNet>> {
        match self.program {
            Program::Frr => frr::prefixes(&self.folder, family).await,
            Program::Bird => bird::prefixes(&self.folder, family).await,
            Program::Gobgp => gobgp::prefixes(&self.folder, family).await,
        }
    }

    /// What the command `gobgp` prints, or does, with these words.
    ///
    /// # Errors
    /// This is another program, or it refuses.
    pub async fn gobgp(&self, words: &[&str]) -> Result<String> {
        ensure!(self.program == Program::Gobgp, "{} has no such command", self.program);
        gobgp::ask(&self.folder, words).await
    }

    /// How many prefixes of `family` it has.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn count(&self, family: Family) -> Result<usize> {
        match self.program {
            // By far faster than to name them.
            Program::Bird => bird::count(&self.folder, family).await,
            Program::Frr | Program::Gobgp => Ok(self.prefixes(family).await?.len()),
        }
    }

    /// Waits until BFD runs between it and its peers.
    ///
    /// # Errors
    /// It does not within the usual time, or this router does not know BFD.
    pub async fn bfd_is_up(&self) -> Result<()> {
        wait::answer("BFD to run", START, || async {
            let up = match self.program {
                Program::Frr => frr::bfd_is_up(&self.folder).await?,
                Program::Bird => bird::bfd_is_up(&self.folder).await?,
                Program::Gobgp => false,
            };
            ensure!(up, "{} has no such session", self.program);
            Ok(())
        })
        .await
    }

    /// What it was told of `prefix`: one path for each peer that announces it.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn paths(&self, prefix: IpNet) -> Result<Vec<Path>> {
        match self.program {
            Program::Frr => frr::paths(&self.folder, prefix).await,
            Program::Bird => bird::paths(&self.folder, prefix).await,
            Program::Gobgp => gobgp::paths(&self.folder, prefix).await,
        }
    }
}
