//! Leases of a day on a network that changes.
//!
//! First come changes that must cost no address, beside a second server that refuses everything, and with lost frames. Then the
//! network gets other subnets, and perhaps another server. All leases have to follow in time, and the clients to fall silent.

use crate::Violation;
use crate::dhcp::server::{ModelServer, address};
use crate::dhcp::{NODES, Node, World};
use crate::rng::Rng;
use announcer_core::model::on_link::{LinkPrefixes, PrefixState};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;
use types::address::{Family, Vip};

const SECOND: Duration = Duration::from_secs(1);
const LEASE_TIME: Duration = Duration::from_secs(86_400);
/// Counted from the moment at which both the subnets and the server have changed.
const FOLLOW_TIME: Duration = Duration::from_secs(30);
const HARMLESS_CHANGES: usize = 5;
/// Numbers of networks.
const OLD: u8 = 0;
const NEW: u8 = 1;
const ADDED: u8 = 2;
const FOREIGN: u8 = 3;

fn subnet(network: u8, family: Family) -> IpNet {
    IpNet::new_assert(address(network, family, 0), if family == Family::V4 { 24 } else { 64 })
}

/// Returns the subnets of both families of `networks`, and a ULA prefix.
fn prefixes(networks: &[u8]) -> LinkPrefixes {
    let unique_local = IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 0));
    let subnets = networks
        .iter()
        .flat_map(|network| [Family::V4, Family::V6].map(|family| subnet(*network, family)));
    let subnets = subnets.chain([IpNet::new_assert(unique_local, 64)]);
    subnets.map(|subnet| (subnet, PrefixState::Preferred)).collect()
}

fn with_old_prefix_deprecated(mut prefixes: LinkPrefixes) -> LinkPrefixes {
    prefixes.insert(subnet(OLD, Family::V6), PrefixState::Deprecated);
    prefixes
}

fn set_prefixes(world: &mut World, prefixes: LinkPrefixes) {
    world.subnets = prefixes.into();
    world.plan_everywhere();
}

fn wait(world: &mut World, duration: Duration) -> Result<(), String> {
    world.run_until(world.now + duration)
}

fn wait_up_to(world: &mut World, seconds: u32) -> Result<(), String> {
    let duration = world.rng.time(seconds * SECOND);
    wait(world, duration)
}

/// Restarts all processes, or gives the leases to some node, or does neither.
fn disturb_holders(world: &mut World) {
    match world.rng.between(0, 2) {
        0 => world.nodes = (0..NODES).map(|_| Node::new(&mut world.rng)).collect(),
        1 => {
            for (_, owner) in world.services.values_mut() {
                *owner = Some(world.rng.between(0, NODES - 1));
            }
        }
        _ => {}
    }
    world.plan_everywhere();
}

/// Returns the addresses that any node would use.
fn addresses(world: &World) -> BTreeSet<Vip> {
    let leases = world.nodes.iter().flat_map(|node| node.leases.all().values());
    leases.flat_map(|lease| lease.addresses()).collect()
}

fn lose_uplink(world: &mut World) -> Result<(), String> {
    set_prefixes(world, with_old_prefix_deprecated(prefixes(&[OLD])));
    wait(world, SECOND)?;
    world.server.confirmed_network = Some(FOREIGN);
    disturb_holders(world);
    wait(world, 10 * SECOND)?;
    wait_up_to(world, 60)?;
    // The nodes learn of the prefix before the server does.
    set_prefixes(world, prefixes(&[OLD]));
    wait_up_to(world, 10)?;
    world.server.confirmed_network = Some(OLD);
    Ok(())
}

fn change_harmlessly(world: &mut World) -> Result<(), String> {
    match world.rng.between(0, 3) {
        0 => lose_uplink(world)?,
        1 => {
            for _ in 0..10 {
                set_prefixes(world, LinkPrefixes::new());
                wait_up_to(world, 3)?;
                set_prefixes(world, prefixes(&[OLD, ADDED]));
                wait_up_to(world, 3)?;
            }
        }
        _ => {
            world.server.away_until = world.now + world.rng.time(60 * SECOND);
            set_prefixes(world, prefixes(&[OLD, ADDED]));
            wait_up_to(world, 10)?;
            disturb_holders(world);
        }
    }
    wait_up_to(world, 60)?;
    set_prefixes(world, prefixes(&[OLD]));
    wait_up_to(world, 10)
}

/// Replaces the subnets and the server. Returns when both have changed.
fn renumber(world: &mut World) -> Result<(), String> {
    let is_same_router = world.rng.one_in(2);
    world.server = ModelServer {
        network: NEW,
        id: is_same_router.then_some(OLD + 1),
        promised: std::mem::take(&mut world.server.promised),
        lease_time: LEASE_TIME,
        is_authoritative: world.rng.one_in(2),
        confirmed_network: world.rng.one_in(2).then_some(NEW),
        away_until: world.now + world.rng.time(20 * SECOND),
        ..ModelServer::default()
    };
    match world.rng.between(0, 3) {
        0 => set_prefixes(world, prefixes(&[OLD, NEW])),
        1 => set_prefixes(world, with_old_prefix_deprecated(prefixes(&[OLD]))),
        2 => set_prefixes(world, LinkPrefixes::new()),
        _ => {}
    }
    wait_up_to(world, 20)?;
    let mut last = prefixes(&[NEW]);
    if world.rng.one_in(2) {
        last = with_old_prefix_deprecated(last);
    }
    set_prefixes(world, last);
    disturb_holders(world);
    world.run_until(world.now.max(world.server.away_until))
}

fn play(world: &mut World) -> Result<(), String> {
    world.loss_until = Duration::ZERO;
    world.server.confirmed_network = Some(OLD);
    set_prefixes(world, prefixes(&[OLD]));
    wait(world, 60 * SECOND)?;
    world.check_recovery()?;
    let before = addresses(world);

    world.loss_until = Duration::MAX;
    world.second_server = Some(ModelServer {
        network: FOREIGN,
        lease_time: LEASE_TIME,
        is_authoritative: true,
        confirmed_network: Some(FOREIGN),
        ..ModelServer::default()
    });
    for _ in 0..HARMLESS_CHANGES {
        change_harmlessly(world)?;
        if addresses(world) != before {
            return Err(format!("a harmless change has replaced {before:?}"));
        }
        world.check_recovery()?;
    }
    world.loss_until = Duration::ZERO;
    world.second_server = None;
    wait_up_to(world, 120)?;

    renumber(world)?;
    wait(world, FOLLOW_TIME)?;
    world.check_recovery()?;
    wait(world, FOLLOW_TIME)?;
    let sent = world.sent_messages;
    wait(world, LEASE_TIME / 4)?;
    if world.sent_messages > sent {
        return Err("a client goes on sending on a network that is at rest".to_owned());
    }
    Ok(())
}

/// Plays one run.
///
/// # Errors
/// The first rule that was broken.
pub fn run(seed: u64) -> Result<(), Violation> {
    let mut world = World::new(Rng::new(seed), LEASE_TIME);
    play(&mut world).map_err(|sentence| Violation { seed, at: world.now, sentence })
}
