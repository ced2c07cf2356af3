//! Finds the router for one method, with its external address and what shows that it has restarted or was replaced.

use crate::port_mapping::igd::{self, Answer, Call, ControlService};
use crate::port_mapping::record::Method;
use crate::port_mapping::ssdp::Device;
use crate::port_mapping::{Link, Reply, Request, nat_pmp, pcp};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use types::address::{Family, Vip};

const MAX_SEARCHES: u8 = 3;

/// Where requests go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Server {
    Pcp(IpAddr),
    NatPmp(IpAddr),
    Upnp(ControlService),
}

/// A router that has answered.
#[derive(Debug, Clone)]
pub(super) struct Router {
    pub(super) server: Server,
    /// Unspecified if it says that it has none.
    pub(super) external_address: Option<Ipv4Addr>,
    epoch: Option<u32>,
    boot_id: Option<String>,
    mac: Vec<u8>,
}

impl Router {
    const fn new(server: Server) -> Self {
        Self { server, external_address: None, epoch: None, boot_id: None, mac: Vec::new() }
    }

    const fn address(&self) -> IpAddr {
        match &self.server {
            Server::Pcp(ip) | Server::NatPmp(ip) => *ip,
            Server::Upnp(service) => service.url.server.ip(),
        }
    }

    /// Returns whether it may lack mappings of `previous`, which was found `elapsed` earlier.
    pub(super) fn has_lost_state(&self, previous: &Self, elapsed: Duration) -> bool {
        // Its clock may be slower than ours (RFC 6886 section 3.6).
        let is_reset =
            |(now, before)| u64::from(now) + 2 < u64::from(before) + elapsed.as_secs() / 8 * 7;
        self.epoch.zip(previous.epoch).is_some_and(is_reset)
            || (&self.server, &self.boot_id, &self.mac)
                != (&previous.server, &previous.boot_id, &previous.mac)
    }
}

#[derive(Debug)]
enum Step {
    Announce(IpAddr),
    NatPmpAddress(IpAddr),
    Search(u8),
    Description(Device),
    Status(ControlService),
    ExternalAddress(ControlService),
    Neighbor(IpAddr),
    Done,
}

/// One search for the router.
#[derive(Debug)]
pub(super) struct Discovery {
    vip: Vip,
    step: Step,
    devices: VecDeque<Device>,
    /// Remaining services and the boot ID of the device that was described last.
    services: VecDeque<ControlService>,
    boot_id: Option<String>,
    /// The best router so far.
    pub(super) found: Option<Router>,
}

impl Discovery {
    pub(super) const fn new(method: Method, vip: Vip, link: &Link) -> Self {
        let step = match (method, link.gateway) {
            (Method::Pcp, Some(gateway)) => Step::Announce(gateway),
            (Method::NatPmp, Some(gateway)) => Step::NatPmpAddress(gateway),
            (Method::Upnp, _) => Step::Search(1),
            (_, None) => Step::Done,
        };
        Self {
            vip,
            step,
            devices: VecDeque::new(),
            services: VecDeque::new(),
            boot_id: None,
            found: None,
        }
    }

    /// Returns the next request; `None` at the end.
    pub(super) fn request(&self) -> Option<Request> {
        let source = self.vip.ip();
        let call = |service: &ControlService, action| Request::Http {
            source: None,
            url: service.url.clone(),
            call: Some(Call::new(service.service_type, action, &[])),
        };
        Some(match &self.step {
            &Step::Announce(server) => {
                Request::Datagram { source, server, payload: pcp::encode_announce_request(source) }
            }
            &Step::NatPmpAddress(server) => {
                Request::Datagram { source, server, payload: nat_pmp::ADDRESS_REQUEST.to_vec() }
            }
            Step::Search(_) => Request::Search,
            Step::Description(device) => {
                Request::Http { source: None, url: device.location.clone(), call: None }
            }
            Step::Status(service) if source.is_ipv6() => call(service, "GetFirewallStatus"),
            Step::Status(service) => call(service, "GetStatusInfo"),
            Step::ExternalAddress(service) => call(service, "GetExternalIPAddress"),
            Step::Neighbor(ip) => Request::Neighbor(*ip),
            Step::Done => return None,
        })
    }

    pub(super) fn handle_reply(&mut self, reply: &Reply) {
        self.step = match std::mem::replace(&mut self.step, Step::Done) {
            Step::Announce(gateway) => {
                let response = pcp::Response::decode(reply.data())
                    .filter(|response| response.result != pcp::UNSUPP_VERSION);
                self.found = response.map(|response| Router {
                    epoch: Some(response.epoch),
                    ..Router::new(Server::Pcp(gateway))
                });
                self.neighbor_step()
            }
            Step::NatPmpAddress(gateway) => {
                self.found = nat_pmp_router(gateway, reply);
                self.neighbor_step()
            }
            Step::Search(count) => match reply {
                Reply::Devices(devices) if !devices.is_empty() => {
                    self.devices = devices.clone().into();
                    self.next_candidate()
                }
                _ if count < MAX_SEARCHES => Step::Search(count + 1),
                _ => Step::Done,
            },
            Step::Description(device) => {
                self.services =
                    igd::parse_control_services(reply.data(), &device.location, self.vip.family())
                        .into();
                self.boot_id = device.boot_id;
                self.next_candidate()
            }
            Step::Status(service) => self.handle_status(service, &Answer::decode(reply.data())),
            Step::ExternalAddress(_) => {
                if let Some(router) = &mut self.found {
                    let answer = Answer::decode(reply.data());
                    let text = answer.text("NewExternalIPAddress");
                    router.external_address =
                        text.map(|text| text.parse().unwrap_or(Ipv4Addr::UNSPECIFIED));
                }
                self.neighbor_step()
            }
            Step::Neighbor(_) | Step::Done => {
                if let Some(router) = &mut self.found {
                    router.mac = reply.data().to_vec();
                }
                Step::Done
            }
        };
    }

    /// Takes the first service that is connected, else the first that answers.
    fn handle_status(&mut self, service: ControlService, answer: &Answer) -> Step {
        let is_connected = answer.text("NewConnectionStatus") == Some("Connected");
        if is_connected || (self.found.is_none() && *answer != Answer::Missing) {
            self.found = Some(Router {
                boot_id: self.boot_id.clone(),
                ..Router::new(Server::Upnp(service))
            });
        }
        if is_connected { self.external_address_step() } else { self.next_candidate() }
    }

    fn next_candidate(&mut self) -> Step {
        let service = self.services.pop_front().map(Step::Status);
        service
            .or_else(|| self.devices.pop_front().map(Step::Description))
            .unwrap_or_else(|| self.external_address_step())
    }

    fn external_address_step(&self) -> Step {
        match (&self.found, self.vip.family()) {
            (Some(Router { server: Server::Upnp(service), .. }), Family::V4) => {
                Step::ExternalAddress(service.clone())
            }
            _ => self.neighbor_step(),
        }
    }

    /// Comes last, because the kernel knows the hardware address after an exchange.
    fn neighbor_step(&self) -> Step {
        self.found.as_ref().map_or(Step::Done, |router| Step::Neighbor(router.address()))
    }
}

fn nat_pmp_router(gateway: IpAddr, reply: &Reply) -> Option<Router> {
    let response = nat_pmp::Response::decode(reply.data())?;
    let external_address = match response.result {
        nat_pmp::UNSUPPORTED_VERSION => return None,
        nat_pmp::SUCCESS => response.address,
        nat_pmp::NETWORK_FAILURE => Some(Ipv4Addr::UNSPECIFIED),
        _ => None,
    };
    Some(Router {
        external_address,
        epoch: Some(response.epoch),
        ..Router::new(Server::NatPmp(gateway))
    })
}
