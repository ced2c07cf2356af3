//! Calls for an IPv6 pinhole (WANIPv6FirewallControl 1).

use crate::port_mapping::attempt::{Calls, Finished, Goal, NOT_AUTHORIZED, Task};
use crate::port_mapping::igd::{Answer, Arguments, Call, FIREWALL_SERVICE};
use crate::port_mapping::protocol_number;
use crate::port_mapping::record::{Grant, Method, Problem};

const MAX_LEASE: u32 = 86_400;
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

const PINHOLE_SPACE_EXHAUSTED: u16 = 701;
const FIREWALL_DISABLED: u16 = 702;
const INBOUND_PINHOLE_NOT_ALLOWED: u16 = 703;
const NO_SUCH_ENTRY: u16 = 704;
const PROTOCOL_NOT_SUPPORTED: u16 = 705;

#[derive(Debug, Clone, Copy)]
enum Step {
    FirewallStatus,
    Add,
    Update(u16),
    Delete(u16),
}

#[derive(Debug)]
pub(super) struct PinholeCalls {
    task: Task,
    step: Step,
}

impl PinholeCalls {
    pub(super) const fn new(task: Task) -> Self {
        Self { task, step: Step::FirewallStatus }
    }

    fn lease(&self) -> u32 {
        self.task.limited_lease().min(MAX_LEASE)
    }

    fn mapped_result(&self, pinhole: Option<u16>) -> Finished {
        let grant = Grant { pinhole, ..Grant::new(Method::Upnp, self.task.key.port.port) };
        Finished::Mapped { grant, lease: self.lease(), external_address: None }
    }

    fn handle_status(&mut self, status: &Answer) -> Option<Finished> {
        self.step = match (self.task.goal, self.task.previous.and_then(|grant| grant.pinhole)) {
            (Goal::Remove, Some(id)) => Step::Delete(id),
            (Goal::Remove, None) => return Some(Finished::Removed),
            _ if status.is_false("FirewallEnabled") => return Some(self.mapped_result(None)),
            _ if status.is_false("InboundPinholeAllowed") => {
                return Some(Finished::Failed(Problem::PinholesDisabled));
            }
            (_, Some(id)) => Step::Update(id),
            (_, None) => Step::Add,
        };
        None
    }

    const fn problem(&self, code: u16) -> Problem {
        match code {
            NOT_AUTHORIZED if self.task.key.port.port < FIRST_UNPRIVILEGED_PORT => {
                Problem::LowPinholePort
            }
            NOT_AUTHORIZED => Problem::NotAllowed,
            PINHOLE_SPACE_EXHAUSTED => Problem::TableFull,
            INBOUND_PINHOLE_NOT_ALLOWED => Problem::PinholesDisabled,
            PROTOCOL_NOT_SUPPORTED => Problem::ProtocolUnsupported,
            _ => Problem::Refused(Method::Upnp, code),
        }
    }
}

impl Calls for PinholeCalls {
    fn call(&self) -> Call {
        let call =
            |action, arguments: &Arguments<'_>| Call::new(FIREWALL_SERVICE, action, arguments);
        let key = self.task.key;
        match self.step {
            Step::FirewallStatus => call("GetFirewallStatus", &[]),
            Step::Add => call(
                "AddPinhole",
                &[
                    ("RemoteHost", &""),
                    ("RemotePort", &0),
                    ("InternalClient", &key.vip),
                    ("InternalPort", &key.port.port),
                    ("Protocol", &protocol_number(key.port.protocol)),
                    ("LeaseTime", &self.lease()),
                ],
            ),
            Step::Update(id) => {
                call("UpdatePinhole", &[("UniqueID", &id), ("NewLeaseTime", &self.lease())])
            }
            Step::Delete(id) => call("DeletePinhole", &[("UniqueID", &id)]),
        }
    }

    fn handle_answer(&mut self, answer: &Answer) -> Option<Finished> {
        Some(match (self.step, answer) {
            (_, Answer::Missing) => Finished::Failed(Problem::NoAnswer),
            (Step::FirewallStatus, _) => return self.handle_status(answer),
            (Step::Add, Answer::Values(_) | Answer::Error(FIREWALL_DISABLED)) => {
                self.mapped_result(answer.get("UniqueID"))
            }
            (Step::Update(id), Answer::Values(_)) => self.mapped_result(Some(id)),
            (Step::Update(_), Answer::Error(_)) => {
                self.step = Step::Add;
                return None;
            }
            (
                Step::Delete(_),
                Answer::Values(_) | Answer::Error(NO_SUCH_ENTRY | FIREWALL_DISABLED),
            ) => Finished::Removed,
            (_, Answer::Error(code)) => Finished::Failed(self.problem(*code)),
        })
    }
}
