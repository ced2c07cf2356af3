//! Calls for an IPv4 port mapping (WANIPConnection 2 and 1, WANPPPConnection 1).

use crate::port_mapping::attempt::{Calls, Finished, Goal, LONGEST_LEASE, NOT_AUTHORIZED, Task};
use crate::port_mapping::igd::{Answer, Arguments, Call, IP_CONNECTION_2};
use crate::port_mapping::record::{Grant, MappingSpec, Method, Problem};
use types::hash::hash64;

const INVALID_ARGS: u16 = 402;
const NO_SUCH_ENTRY: u16 = 714;
/// IGD 1 also says this for what is not allowed.
const CONFLICT: u16 = 718;
const ONLY_PERMANENT_LEASES: u16 = 725;
const NO_PORT_MAPS_AVAILABLE: u16 = 728;
const CONFLICT_WITH_OTHER_MECHANISM: u16 = 729;

const MAX_DESCRIPTION_LEN: usize = 63;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Add,
    AddAnyPort,
    ReadBack,
    Check,
    ReadConflict,
    DeleteFormerVip,
    ReadBeforeDelete,
    Delete,
}

#[derive(Debug)]
pub(super) struct MappingCalls {
    task: Task,
    service_type: &'static str,
    step: Step,
    external_port: u16,
    lease: u32,
    failed_leases: Vec<u32>,
    has_deleted_former_vip: bool,
}

impl MappingCalls {
    pub(super) fn new(task: Task, service_type: &'static str) -> Self {
        Self {
            service_type,
            step: match task.goal {
                Goal::Map => Step::Add,
                Goal::Check => Step::Check,
                Goal::Remove => Step::ReadBeforeDelete,
            },
            external_port: task.external_port(),
            lease: if task.previous.is_some_and(|grant| grant.permanent) {
                0
            } else {
                task.spec.lease_seconds
            },
            failed_leases: Vec::new(),
            has_deleted_former_vip: false,
            task,
        }
    }

    const fn go_to(&mut self, step: Step) -> Option<Finished> {
        self.step = step;
        None
    }

    /// Starts again with `lease`, or fails with `problem` if that was tried.
    fn retry_with_lease(&mut self, lease: u32, problem: Problem) -> Option<Finished> {
        self.failed_leases.push(std::mem::replace(&mut self.lease, lease));
        if self.failed_leases.contains(&lease) {
            Some(Finished::Failed(problem))
        } else {
            self.go_to(Step::Add)
        }
    }

    fn is_own_entry(&self, entry: &Answer) -> bool {
        entry.get("NewInternalClient") == Some(self.task.key.vip.ip())
            && entry.get("NewInternalPort") == Some(self.task.key.port.port)
    }

    /// The router may have shortened the lease, or not renewed it.
    fn mapped_result(&self, entry: &Answer) -> Option<Finished> {
        let leases = entry.get("NewLeaseDuration").into_iter().chain([self.lease]);
        let lease = leases.filter(|seconds| *seconds != 0).min().unwrap_or_default();
        let permanent = self.lease == 0 && self.task.spec.lease_seconds != 0;
        let grant = Grant { permanent, ..Grant::new(Method::Upnp, self.external_port) };
        Some(Finished::Mapped { grant, lease, external_address: None })
    }

    fn handle_added(&mut self, answer: &Answer) -> Option<Finished> {
        match answer {
            Answer::Values(_) => {
                let reserved = answer
                    .get("NewReservedPort")
                    .filter(|port| *port != 0 && self.step == Step::AddAnyPort);
                self.external_port = reserved.unwrap_or(self.external_port);
                self.go_to(Step::ReadBack)
            }
            Answer::Error(ONLY_PERMANENT_LEASES) => self.retry_with_lease(0, problem(answer)),
            Answer::Error(INVALID_ARGS) if !(1..=LONGEST_LEASE).contains(&self.lease) => {
                self.retry_with_lease(LONGEST_LEASE, problem(answer))
            }
            Answer::Error(CONFLICT) if self.step == Step::Add => self.go_to(Step::ReadConflict),
            Answer::Error(CONFLICT_WITH_OTHER_MECHANISM) if self.step == Step::Add => {
                self.handle_taken(answer)
            }
            _ => Some(Finished::Failed(problem(answer))),
        }
    }

    fn handle_read_back(&mut self, entry: &Answer) -> Option<Finished> {
        match entry {
            Answer::Values(_) if !self.is_own_entry(entry) => {
                Some(Finished::Failed(Problem::PortTaken(entry.get("NewInternalClient"))))
            }
            // DD-WRT reports success and drops every mapping that is not permanent.
            _ if *entry == Answer::Error(NO_SUCH_ENTRY) || entry.is_false("NewEnabled") => {
                self.retry_with_lease(0, Problem::NotKept)
            }
            _ if self.step == Step::Check => Some(Finished::Unchanged),
            // Also if the router cannot read entries: it has reported success.
            _ => self.mapped_result(entry),
        }
    }

    fn handle_conflict(&mut self, entry: &Answer) -> Option<Finished> {
        let is_same_service = entry.text("NewPortMappingDescription").is_some_and(|description| {
            description.starts_with(&description_prefix(&self.task.spec))
        });
        match entry {
            Answer::Missing => Some(Finished::Failed(Problem::NoAnswer)),
            Answer::Error(NO_SUCH_ENTRY) => Some(Finished::Failed(Problem::NotAllowed)),
            _ if self.is_own_entry(entry) && entry.is_false("NewEnabled") => {
                Some(Finished::Failed(Problem::NotAllowed))
            }
            _ if self.is_own_entry(entry) => self.mapped_result(entry),
            // With the same VIP, it is another port of this Service that has got this external port.
            _ if is_same_service
                && !self.has_deleted_former_vip
                && entry.get("NewInternalClient") != Some(self.task.key.vip.ip()) =>
            {
                self.has_deleted_former_vip = true;
                self.go_to(Step::DeleteFormerVip)
            }
            _ => self.handle_taken(entry),
        }
    }

    fn handle_taken(&mut self, entry: &Answer) -> Option<Finished> {
        if self.task.spec.allow_other_port && self.service_type == IP_CONNECTION_2 {
            return self.go_to(Step::AddAnyPort);
        }
        Some(Finished::Failed(Problem::PortTaken(entry.get("NewInternalClient"))))
    }

    /// A router without secure mode deletes the mappings of other hosts as well.
    fn handle_read_before_delete(&mut self, entry: &Answer) -> Option<Finished> {
        match entry {
            Answer::Missing => Some(Finished::Failed(Problem::NoAnswer)),
            Answer::Values(_) if self.is_own_entry(entry) => self.go_to(Step::Delete),
            // Not every router finds the entries that it has.
            Answer::Error(_) if self.task.is_confirmed && self.task.previous.is_some() => {
                self.go_to(Step::Delete)
            }
            Answer::Error(code) if *code != NO_SUCH_ENTRY => Some(Finished::Failed(problem(entry))),
            _ => Some(Finished::Removed),
        }
    }
}

impl Calls for MappingCalls {
    fn call(&self) -> Call {
        let Task { key, spec, .. } = &self.task;
        // With the remote host 0.0.0.0, miniupnpd refuses every renewal.
        let entry: &Arguments<'_> = &[
            ("NewRemoteHost", &""),
            ("NewExternalPort", &self.external_port),
            ("NewProtocol", &key.port.protocol),
        ];
        let mapping: &Arguments<'_> = &[
            ("NewInternalPort", &key.port.port),
            ("NewInternalClient", &key.vip),
            ("NewEnabled", &1),
            ("NewPortMappingDescription", &description(spec)),
            ("NewLeaseDuration", &self.lease),
        ];
        let (action, more) = match self.step {
            Step::Add => ("AddPortMapping", mapping),
            Step::AddAnyPort => ("AddAnyPortMapping", mapping),
            Step::Delete | Step::DeleteFormerVip => ("DeletePortMapping", &[][..]),
            Step::ReadBack | Step::Check | Step::ReadConflict | Step::ReadBeforeDelete => {
                ("GetSpecificPortMappingEntry", &[][..])
            }
        };
        Call::new(self.service_type, action, &[entry, more].concat())
    }

    fn handle_answer(&mut self, answer: &Answer) -> Option<Finished> {
        match self.step {
            Step::Add | Step::AddAnyPort => self.handle_added(answer),
            Step::ReadBack | Step::Check => self.handle_read_back(answer),
            Step::ReadConflict => self.handle_conflict(answer),
            Step::DeleteFormerVip => self.go_to(Step::Add),
            Step::ReadBeforeDelete => self.handle_read_before_delete(answer),
            Step::Delete => Some(match answer {
                Answer::Values(_) | Answer::Error(NO_SUCH_ENTRY) => Finished::Removed,
                _ => Finished::Failed(problem(answer)),
            }),
        }
    }
}

const fn problem(answer: &Answer) -> Problem {
    match answer {
        Answer::Error(NOT_AUTHORIZED) => Problem::NotAllowed,
        Answer::Error(NO_PORT_MAPS_AVAILABLE) => Problem::TableFull,
        Answer::Error(code) => Problem::Refused(Method::Upnp, *code),
        Answer::Values(_) | Answer::Missing => Problem::NoAnswer,
    }
}

/// Identifies cluster and Service at the start of a description, because routers cut long ones.
fn description_prefix(spec: &MappingSpec) -> String {
    let hash = |text: &str| hash64(text.as_bytes()) >> 32;
    format!("kube-vip {:08x}-{:08x}", hash(&spec.cluster), hash(&spec.service.to_string()))
}

fn description(spec: &MappingSpec) -> String {
    let text = format!("{} {}", description_prefix(spec), spec.service);
    text.chars()
        .filter(|character| (' '..='~').contains(character))
        .take(MAX_DESCRIPTION_LEN)
        .collect()
}
