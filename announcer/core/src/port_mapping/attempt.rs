//! One attempt to map, check or remove one port by one method.

mod datagram;
mod pinhole;
mod upnp;

use crate::port_mapping::discovery::Server;
use crate::port_mapping::igd::{Answer, Call, ControlService};
use crate::port_mapping::record::{Grant, MappingKey, MappingSpec, Problem};
use crate::port_mapping::{Reply, Request};
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};

/// A week: the longest lease of IGD 2. It stands for a permanent one where there is none.
const LONGEST_LEASE: u32 = 604_800;
/// UPnP error "action not authorized".
const NOT_AUTHORIZED: u16 = 606;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// Make or renew the mapping.
    Map,
    /// Read a UPnP mapping back, and make it permanent if it is missing.
    Check,
    Remove,
}

/// Subject of an attempt.
#[derive(Debug, Clone)]
pub(super) struct Task {
    pub(super) goal: Goal,
    pub(super) key: MappingKey,
    pub(super) spec: MappingSpec,
    /// What the router has granted by this method before.
    pub(super) previous: Option<Grant>,
    /// That is known from the router, not only from the record on the Service.
    pub(super) is_confirmed: bool,
}

impl Task {
    fn external_port(&self) -> u16 {
        let keeps_port = self.spec.allow_other_port || self.goal == Goal::Remove;
        self.previous.filter(|_| keeps_port).map_or(self.key.port.port, |grant| grant.external_port)
    }

    const fn limited_lease(&self) -> u32 {
        if self.spec.lease_seconds == 0 { LONGEST_LEASE } else { self.spec.lease_seconds }
    }
}

/// Result of an attempt.
#[derive(Debug, Clone, Copy)]
pub(super) enum Finished {
    /// The port is mapped for `lease` seconds; 0: permanently.
    Mapped {
        grant: Grant,
        lease: u32,
        external_address: Option<Ipv4Addr>,
    },
    /// A check has found nothing wrong.
    Unchanged,
    Removed,
    Failed(Problem),
}

/// A bounded sequence of requests.
pub(super) trait Attempt: Debug + Send {
    fn request(&self) -> Request;

    /// Takes the reply to the last request. Returns `None` if another one follows.
    fn handle_reply(&mut self, reply: &Reply) -> Option<Finished>;
}

pub(super) fn start(task: Task, server: &Server) -> Box<dyn Attempt> {
    let vip = task.key.vip.ip();
    match server {
        Server::Pcp(gateway) => Box::new(datagram::DatagramAttempt::pcp(task, *gateway)),
        Server::NatPmp(gateway) => Box::new(datagram::DatagramAttempt::nat_pmp(task, *gateway)),
        Server::Upnp(service) => {
            // The ID in a record may be that of a pinhole of the node, which the router would let the node delete.
            let may_use_node = vip.is_ipv4() || task.goal != Goal::Remove || task.is_confirmed;
            let calls: Box<dyn Calls> = match vip {
                IpAddr::V4(_) => Box::new(upnp::MappingCalls::new(task, service.service_type)),
                IpAddr::V6(_) => Box::new(pinhole::PinholeCalls::new(task)),
            };
            Box::new(SoapAttempt {
                service: service.clone(),
                vip,
                calls,
                may_use_node,
                answer_to_vip: None,
            })
        }
    }
}

/// A bounded sequence of SOAP calls.
trait Calls: Debug + Send {
    fn call(&self) -> Call;

    /// Takes the answer to the last call. Returns `None` if another one follows.
    fn handle_answer(&mut self, answer: &Answer) -> Option<Finished>;
}

/// Makes each call from the VIP, and once more from the node's address if that is not answered or not authorized.
#[derive(Debug)]
struct SoapAttempt {
    service: ControlService,
    vip: IpAddr,
    calls: Box<dyn Calls>,
    may_use_node: bool,
    /// Set while the call is repeated.
    answer_to_vip: Option<Answer>,
}

impl Attempt for SoapAttempt {
    fn request(&self) -> Request {
        let source = self.answer_to_vip.is_none().then_some(self.vip);
        Request::Http { source, url: self.service.url.clone(), call: Some(self.calls.call()) }
    }

    fn handle_reply(&mut self, reply: &Reply) -> Option<Finished> {
        let answer = Answer::decode(reply.data());
        let has_failed = matches!(answer, Answer::Missing | Answer::Error(NOT_AUTHORIZED));
        match self.answer_to_vip.take() {
            None if has_failed && self.may_use_node => {
                self.answer_to_vip = Some(answer);
                None
            }
            Some(first) if has_failed => self.calls.handle_answer(&first),
            _ => self.calls.handle_answer(&answer),
        }
    }
}
