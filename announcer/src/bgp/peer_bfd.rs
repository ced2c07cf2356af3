//! BFD for one BGP peer: chooses between single-hop (RFC 5881) and multihop (RFC 5883), and keeps the state.

use crate::bfd::{BfdHandle, PathWatch};
use announcer_core::bfd::session::PathState;
use announcer_core::model::bgp_peer::PeerConfig;
use std::net::{IpAddr, SocketAddr};
use types::bgp::peer_options::MULTIHOP_DISTANCE;

/// BFD on the path to a peer. Dropping it ends BFD.
#[derive(Debug)]
pub(super) struct PeerBfd {
    addresses: [IpAddr; 2],
    path: PathWatch,
    /// Runs beside `path` until one of the two is up, which then remains.
    multihop_path: Option<PathWatch>,
    is_up: bool,
}

impl PeerBfd {
    /// Starts BFD between the addresses of a connection; `None` if `config` has no BFD.
    pub(super) fn start(
        bfd: &BfdHandle,
        config: &PeerConfig,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> Option<Self> {
        let timers = config.options.bfd?;
        let path = bfd.watch(local, remote, config.options.distance, timers);
        // iBGP crosses routers without any option. But an address outside our subnets may also be
        // the loopback of a neighbor, which expects single-hop BFD: only its answer tells.
        let mut multihop_path = None;
        if config.is_internal() && config.seems_multihop() {
            multihop_path = Some(bfd.watch(local, remote, MULTIHOP_DISTANCE, timers));
        }
        Some(Self { addresses: [local.ip(), remote.ip()], path, multihop_path, is_up: false })
    }

    pub(super) fn is_between(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        self.addresses == [local.ip(), remote.ip()]
    }

    pub(super) const fn is_up(&self) -> bool {
        self.is_up
    }

    /// Waits for a change of the path and returns its state. Cancellation safe.
    pub(super) async fn changed(&mut self) -> PathState {
        let state = match &mut self.multihop_path {
            None => self.path.changed().await,
            Some(multihop_path) => tokio::select! {
                state = self.path.changed() => state,
                state = multihop_path.changed() => {
                    std::mem::swap(&mut self.path, multihop_path);
                    state
                }
            },
        };
        // The first change of a path is that it comes up.
        self.multihop_path = None;
        self.is_up = state == PathState::Up;
        state
    }
}
