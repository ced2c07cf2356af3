//! An attempt by PCP or NAT-PMP. Both map to the address of the sender.

use crate::port_mapping::attempt::{Attempt, Finished, Goal, Task};
use crate::port_mapping::record::{Grant, Method, Problem};
use crate::port_mapping::{Reply, Request, nat_pmp, pcp};
use std::net::{IpAddr, Ipv4Addr};

#[derive(Debug)]
pub(super) struct DatagramAttempt {
    task: Task,
    method: Method,
    gateway: IpAddr,
    prefer_failure: bool,
    /// The router has assigned another port than the only acceptable one, and that mapping is being removed.
    is_undoing: bool,
}

/// External port, lifetime and external address.
type Assigned = (u16, u32, Option<Ipv4Addr>);

impl DatagramAttempt {
    pub(super) fn pcp(task: Task, gateway: IpAddr) -> Self {
        let prefer_failure = task.goal == Goal::Map && !task.spec.allow_other_port;
        Self { task, method: Method::Pcp, gateway, prefer_failure, is_undoing: false }
    }

    pub(super) const fn nat_pmp(task: Task, gateway: IpAddr) -> Self {
        Self { task, method: Method::NatPmp, gateway, prefer_failure: false, is_undoing: false }
    }
}

impl Attempt for DatagramAttempt {
    fn request(&self) -> Request {
        let Task { goal, key, spec, .. } = &self.task;
        let removes = self.is_undoing || *goal == Goal::Remove;
        let (port, lifetime) =
            if removes { (0, 0) } else { (self.task.external_port(), self.task.limited_lease()) };
        let payload = match self.method {
            Method::Pcp => pcp::encode_map_request(
                &spec.cluster,
                *key,
                port,
                lifetime,
                self.prefer_failure && !removes,
            ),
            _ => nat_pmp::encode_map_request(key.port, port, lifetime),
        };
        Request::Datagram { source: key.vip.ip(), server: self.gateway, payload }
    }

    fn handle_reply(&mut self, reply: &Reply) -> Option<Finished> {
        let result =
            if self.method == Method::Pcp { pcp_result(reply) } else { nat_pmp_result(reply) };
        let Task { goal, key, spec, .. } = &self.task;
        Some(match result {
            _ if self.is_undoing => Finished::Failed(Problem::PortTaken(None)),
            Err(problem @ (Problem::NoAnswer | Problem::NotAllowed)) => Finished::Failed(problem),
            Err(problem @ Problem::NoPublicAddress) if self.method == Method::Pcp => {
                Finished::Failed(problem)
            }
            // miniupnpd answers with an error if there is nothing to remove.
            _ if *goal == Goal::Remove => Finished::Removed,
            Err(Problem::Refused(_, code))
                if self.prefer_failure && code == u16::from(pcp::UNSUPP_OPTION) =>
            {
                self.prefer_failure = false;
                return None;
            }
            Err(problem) => Finished::Failed(problem),
            Ok((0, ..) | (_, 0, _)) => Finished::Failed(Problem::NotKept),
            Ok((port, ..)) if port != key.port.port && !spec.allow_other_port => {
                self.is_undoing = true;
                return None;
            }
            Ok((port, lease, external_address)) => {
                Finished::Mapped { grant: Grant::new(self.method, port), lease, external_address }
            }
        })
    }
}

fn pcp_result(reply: &Reply) -> Result<Assigned, Problem> {
    let response = pcp::Response::decode(reply.data()).ok_or(Problem::NoAnswer)?;
    match response.result {
        pcp::SUCCESS => {
            let external = response.external.ok_or(Problem::NoAnswer)?;
            let ipv4 = if let IpAddr::V4(ip) = external.ip() { Some(ip) } else { None };
            Ok((external.port(), response.lifetime, ipv4))
        }
        pcp::NOT_AUTHORIZED => Err(Problem::NotAllowed),
        pcp::NETWORK_FAILURE => Err(Problem::NoPublicAddress),
        pcp::UNSUPP_PROTOCOL => Err(Problem::ProtocolUnsupported),
        pcp::USER_EX_QUOTA => Err(Problem::TableFull),
        pcp::CANNOT_PROVIDE_EXTERNAL => Err(Problem::PortTaken(None)),
        code => Err(Problem::Refused(Method::Pcp, code.into())),
    }
}

fn nat_pmp_result(reply: &Reply) -> Result<Assigned, Problem> {
    let response = nat_pmp::Response::decode(reply.data()).ok_or(Problem::NoAnswer)?;
    match response.result {
        nat_pmp::SUCCESS => {
            response.mapping.map(|(port, lifetime)| (port, lifetime, None)).ok_or(Problem::NoAnswer)
        }
        nat_pmp::NOT_AUTHORIZED => Err(Problem::NotAllowed),
        nat_pmp::NETWORK_FAILURE => Err(Problem::NoPublicAddress),
        nat_pmp::OUT_OF_RESOURCES => Err(Problem::TableFull),
        code => Err(Problem::Refused(Method::NatPmp, code)),
    }
}
