//! What a router keeps of what its neighbor tells it: the receiving half of BGP, which the product does not have.

use announcer_core::bgp::message::{BgpMessage, MessageReader, RefreshSubtype, RouteRefresh};
use announcer_core::bgp::open::{ForwardingState, Open};
use announcer_core::bgp::routes::family_of;
use announcer_core::bgp::update::decode::ReceivedUpdate;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Family;

/// The code of `MULTI_EXIT_DISC`, in which each route says its version.
const MED: u8 = 4;
/// Octets before the body of a message.
const HEADER: usize = 19;

/// Routes of one neighbor.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    routes: BTreeMap<IpNet, Route>,
    /// Families whose End-of-RIB has come in this session.
    complete: BTreeSet<Family>,
    /// Since [`Table::take_changed`] was asked.
    changed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Route {
    version: u32,
    /// From before a restart or a refresh, and not told again yet.
    stale: bool,
}

/// Messages of one connection.
#[derive(Debug, Default)]
pub(super) struct Reader {
    held: Vec<u8>,
    framer: MessageReader,
    /// What the neighbor has said of itself.
    pub(super) open: Option<Open>,
}

impl Table {
    /// The versions of all routes, and whether each was confirmed.
    pub(super) fn versions(&self) -> BTreeMap<IpNet, (u32, bool)> {
        self.routes.iter().map(|(prefix, route)| (*prefix, (route.version, !route.stale))).collect()
    }

    pub(super) fn has(&self, prefix: &IpNet) -> bool {
        self.routes.contains_key(prefix)
    }

    /// Whether there may be other routes than at the last call.
    pub(super) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.changed)
    }

    /// Takes in what has arrived.
    ///
    /// # Errors
    /// What the neighbor did wrong.
    pub(super) fn read(&mut self, reader: &mut Reader, octets: &[u8]) -> Result<(), String> {
        reader.held.extend(octets);
        while let Some(message) = reader.next()? {
            let med = med(&message);
            match reader.framer.next_message(&mut message.as_slice()) {
                Ok(Some(BgpMessage::Open(open))) => reader.open = Some(open),
                Ok(Some(BgpMessage::Update(update))) => self.update(update, med)?,
                Ok(Some(BgpMessage::RouteRefresh(request))) => self.refresh(request)?,
                Ok(Some(BgpMessage::Keepalive | BgpMessage::Notification(_))) => {}
                other => return Err(format!("sent what cannot be read: {other:?}")),
            }
        }
        Ok(())
    }

    fn update(&mut self, update: ReceivedUpdate, med: Option<u32>) -> Result<(), String> {
        if let Some(error) = update.error {
            return Err(format!("sent a route with a mistake: {error}"));
        }
        self.changed = true;
        for prefix in update.withdrawn {
            self.routes.remove(&prefix);
        }
        for prefix in update.advertised {
            let version = med.ok_or("announced a route without a version")?;
            self.routes.insert(prefix, Route { version, stale: false });
        }
        if let Some(family) = update.end_of_rib {
            self.complete.insert(family);
            self.sweep(family);
        }
        Ok(())
    }

    fn refresh(
        &mut self,
        RouteRefresh { family, subtype: refresh }: RouteRefresh,
    ) -> Result<(), String> {
        match refresh {
            RefreshSubtype::Request => {}
            RefreshSubtype::Begin if !self.complete.contains(&family) => {
                return Err("began a refresh before the end of the first telling".to_owned());
            }
            RefreshSubtype::Begin => self.doubt(|prefix| family_of(prefix) == family),
            RefreshSubtype::End => self.sweep(family),
        }
        Ok(())
    }

    fn doubt(&mut self, which: impl Fn(&IpNet) -> bool) {
        let doubted = self.routes.iter_mut().filter(|(prefix, _)| which(prefix));
        doubted.for_each(|(_, route)| route.stale = true);
    }

    fn sweep(&mut self, family: Family) {
        self.changed = true;
        self.routes.retain(|prefix, route| !route.stale || family_of(prefix) != family);
    }

    /// The session has ended; `keeps`: in a way after which routes are kept for a while.
    pub(super) fn ended(&mut self, keeps: bool) {
        self.changed = true;
        self.complete.clear();
        if keeps {
            self.doubt(|_| true);
        } else {
            self.routes.clear();
        }
    }

    /// A session stands, with a neighbor that said `open` (RFC 4724 section 4.2).
    pub(super) fn established(&mut self, open: &Open) {
        for family in [Family::V4, Family::V6] {
            let restart = open.graceful_restart.as_ref();
            let forwarding = restart.and_then(|restart| restart.families.get(&family));
            if forwarding != Some(&ForwardingState::Preserved) {
                self.sweep(family);
            }
        }
    }
}

impl Reader {
    /// The octets of the next whole message.
    fn next(&mut self) -> Result<Option<Vec<u8>>, String> {
        let Some([high, low]) = self.held.get(16..18).and_then(|bytes| bytes.first_chunk()) else {
            return Ok(None);
        };
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        if !(HEADER..=4096).contains(&length) {
            return Err(format!("sent a message of {length} octets"));
        }
        Ok((self.held.len() >= length).then(|| self.held.drain(..length).collect()))
    }
}

/// The value of `MULTI_EXIT_DISC` in an UPDATE.
fn med(message: &[u8]) -> Option<u32> {
    let (withdrawn, rest) = message.get(HEADER..)?.split_first_chunk()?;
    let rest = rest.get(usize::from(u16::from_be_bytes(*withdrawn))..)?;
    let (length, attributes) = rest.split_first_chunk()?;
    let mut attributes = attributes.get(..usize::from(u16::from_be_bytes(*length)))?;
    while let [flags, code, rest @ ..] = attributes {
        let (length, value) = match rest {
            [high, low, value @ ..] if flags & 0x10 != 0 => {
                (u16::from_be_bytes([*high, *low]).into(), value)
            }
            [length, value @ ..] => (usize::from(*length), value),
            [] => return None,
        };
        if *code == MED {
            return value.first_chunk().copied().map(u32::from_be_bytes);
        }
        attributes = value.get(length..)?;
    }
    None
}
