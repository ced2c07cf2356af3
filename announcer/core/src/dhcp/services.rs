//! Which Service has which DHCP lease. Every node comes to the same result from the annotations, which anybody who may create
//! a Service can write.
//!
//! ```text
//!   annotations -> leases -> Plan::dhcp -> clients -> Event::Dhcp -> addresses of the Services
//! ```

use crate::dhcp::plan::{ClientSpec, LeaseProblem, LeaseStatus, LeaseStatuses};
use crate::dhcp::record::{DhcpLeaseRecord, RecordedAddress};
use crate::model::affected::Affected;
use crate::model::config::{ClassRule, Config, ControlPlaneAddress, DhcpConfig};
use crate::model::eligible_service::AnnotationChanges;
use crate::model::tenants::TenantRules;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use types::address::{
    AddressRequest, AddressSource, Family, InvalidVipError, MacAddress, Vip, is_dns_subdomain,
    parse_address_list,
};
use types::annotations::{DHCP_LEASE, HOSTNAME, HWADDR, MACVLAN_NAME, REQUESTED_IP, RP_FILTER};
use types::dhcp::{DhcpAnnotations, derived_mac};
use types::hash::hash64;
use types::kubernetes::{Service, ServiceKey};

/// Limit of leases of Services; each is an interface on every node.
pub const MAX_LEASES: usize = 1_000;
/// Longest host name that fits into one option 81.
const MAX_HOSTNAME_LENGTH: usize = 250;

/// Beginnings of interface names that the node or its pod network may need later, so that they must stay free.
const RESERVED_NAMES: [&str; 20] = [
    "antrea",
    "bond",
    "br-",
    "cali",
    "cilium",
    "cni",
    "docker",
    "eno",
    "enp",
    "ens",
    "eth",
    "flannel",
    "kube-bridge",
    "kube-ipvs",
    "nodelocaldns",
    "ovn",
    "tunl",
    "vxlan",
    "wg",
    "wireguard",
];

/// Returns the client for the control-plane address, if that is one DNS name and `vip_ddns` is set.
#[must_use]
pub fn control_plane_client(config: &Config) -> Option<ClientSpec> {
    let control_plane = config.control_plane.as_ref().filter(|_| config.dhcp.ddns)?;
    let [ControlPlaneAddress::Dns(name)] = control_plane.addresses.as_slice() else { return None };
    let macvlan = format!("vip-cp-{:08x}", hash64(name.as_bytes()) >> 32);
    let hostname = name.split('.').next().map(str::to_owned);
    Some(ClientSpec {
        uses_node_mac: config.dhcp.node_mac,
        client_name: client_name(hostname.as_ref()),
        hostname,
        ..ClientSpec::new(name, macvlan, config.dhcp.name_families.clone())
    })
}

/// Returns the host name as client identifier, which has two octets at least (RFC 2132 section 9.14).
fn client_name(hostname: Option<&String>) -> Option<String> {
    hostname.filter(|name| name.len() >= 2).cloned()
}

/// What one Service asks for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Request {
    uid: String,
    created: i64,
    /// Its status, which users cannot write, confirms an address of its record.
    is_confirmed: bool,
    has_macvlan_name: bool,
    /// What is wrong with annotations that were replaced by those of its running lease.
    ignored: Option<String>,
    /// The client that it would have by itself, or what is wrong with its annotations; `None` if the Service is ignored.
    spec: Option<Result<Arc<ClientSpec>, String>>,
}

/// A lease and the Services that share it, the one that decides first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SharedLease {
    pub(crate) spec: Arc<ClientSpec>,
    pub(crate) services: Vec<ServiceKey>,
}

/// The leases that follow from all requests.
#[derive(Debug, Clone, Default)]
struct Assignment {
    leases: BTreeMap<MacAddress, SharedLease>,
    by_service: BTreeMap<ServiceKey, Result<MacAddress, String>>,
}

/// DHCP requests of all Services, and the status of their leases.
#[derive(Debug, Clone, Default)]
pub(crate) struct DhcpServices {
    config: DhcpConfig,
    class: Option<ClassRule>,
    control_plane: Option<ClientSpec>,
    tenant_rules: TenantRules,
    requests: BTreeMap<ServiceKey, Request>,
    /// Computed when it is needed, so that a burst of changes costs one pass.
    assignment: OnceLock<Assignment>,
    statuses: LeaseStatuses,
}

impl DhcpServices {
    pub(crate) fn new(config: &Config) -> Self {
        let (class, control_plane) = (Some(config.class.clone()), control_plane_client(config));
        Self { config: config.dhcp.clone(), class, control_plane, ..Self::default() }
    }

    /// Returns `sources` with requests for DHCP in place of a name that a DHCP server is to publish.
    fn expand_names(&self, service: &Service, sources: Vec<AddressSource>) -> Vec<AddressSource> {
        if !service.uses_ddns() || sources.iter().all(|source| source.request().is_some()) {
            return sources;
        }
        let mut families = self.config.name_families.clone();
        if !service.families.is_empty() {
            families.retain(|family| service.families.contains(family));
        }
        if families.is_empty() {
            families.extend(&service.families);
        }
        let leased = families.into_iter().map(AddressRequest::Dhcp);
        let requests: BTreeSet<_> =
            sources.iter().filter_map(AddressSource::request).chain(leased).collect();
        requests.into_iter().map(AddressSource::Request).collect()
    }

    fn lease_request_of(&self, service: &Service) -> Option<Request> {
        let is_ours = self
            .class
            .as_ref()
            .is_none_or(|class| class.accepts(service.load_balancer_class.as_deref()));
        if !is_ours || service.deleting {
            return None;
        }
        let is_refused =
            service.exceeded_limit.is_some() || self.tenant_rules.check_features(service).is_err();
        let Some(sources) = service.address_sources().ok().filter(|_| !is_refused) else {
            // A mistake must not release the lease.
            return recorded_lease(service)
                .map(|_| Request { uid: service.uid.clone(), ..Request::default() });
        };
        let name = sources.iter().find_map(|source| match source {
            AddressSource::DnsName(name) if service.uses_ddns() => {
                name.split('.').next().map(str::to_owned)
            }
            _ => None,
        });
        let requests =
            self.expand_names(service, sources).into_iter().filter_map(|source| source.request());
        let families: BTreeSet<Family> = requests
            .filter(|request| request.vip().is_none())
            .map(AddressRequest::family)
            .collect();
        if families.is_empty() {
            return None;
        }
        let mut annotations = service.options.dhcp.as_deref().cloned().unwrap_or_default();
        annotations.hostname = name.or(annotations.hostname);
        annotations.node_mac.get_or_insert(self.config.node_mac);
        let (mut spec, mut ignored) =
            (parse_client(service, families.clone(), annotations.clone()), None);
        if let (Err(error), Some(record)) = (&spec, recorded_lease(service)) {
            ignored = Some(error.clone());
            let recorded = DhcpAnnotations {
                hwaddr: Some(record.mac.to_string()),
                macvlan_name: Some(record.macvlan),
                hostname: record.client_name,
                requested_ip: None,
                rp_filter: None,
                ..annotations.clone()
            };
            spec = parse_client(service, families, recorded);
        }
        Some(Request {
            ignored,
            uid: service.uid.clone(),
            created: service.created,
            is_confirmed: spec.iter().flat_map(|spec| &spec.record).any(|record| {
                record
                    .addresses
                    .values()
                    .any(|recorded| service.is_first_holder_of(recorded.address))
            }),
            has_macvlan_name: annotations.macvlan_name.is_some(),
            spec: (!service.ignored).then(|| spec.map(Arc::new)),
        })
    }

    /// Applies other rules to all `services`.
    pub(crate) fn set_tenant_rules<'a>(
        &mut self,
        rules: TenantRules,
        services: impl Iterator<Item = &'a Service>,
    ) {
        self.tenant_rules = rules;
        self.assignment.take();
        self.requests = services
            .filter_map(|service| Some((service.key.clone(), self.lease_request_of(service)?)))
            .collect();
    }

    /// Takes over a Service that was added or changed, or with `None` deleted. One changed request may give others another lease.
    pub(crate) fn update_service(
        &mut self,
        key: &ServiceKey,
        service: Option<&Service>,
    ) -> Affected {
        let request = service.and_then(|service| self.lease_request_of(service));
        if request.as_ref() == self.requests.get(key) {
            return Affected::Nothing;
        }
        self.assignment.take();
        self.requests.remove(key);
        self.requests.extend(request.map(|request| (key.clone(), request)));
        Affected::services(self.requests.keys().cloned())
    }

    /// Replaces what the clients know. The addresses of the control plane concern all Services.
    pub(crate) fn apply(&mut self, statuses: LeaseStatuses) -> Affected {
        let known = std::mem::replace(&mut self.statuses, statuses);
        let is_changed = |spec: &ClientSpec| known.get(&spec.mac) != self.status(spec.mac);
        if self.control_plane.as_ref().is_some_and(is_changed) {
            return Affected::Everything;
        }
        let changed = self.leases().filter(|lease| is_changed(&lease.spec));
        Affected::services(changed.flat_map(|lease| lease.services.clone()))
    }

    /// Returns where the addresses of `service` come from, with leased addresses in place of the requests for them.
    pub(crate) fn leased_sources(
        &self,
        service: &Service,
    ) -> Result<Vec<AddressSource>, InvalidVipError> {
        let mut sources = self.expand_names(service, service.address_sources()?);
        for family in [Family::V4, Family::V6] {
            let request = AddressSource::Request(AddressRequest::Dhcp(family));
            if sources.contains(&request)
                && let Some(vip) = self.address(&service.key, family)
            {
                let leased = AddressSource::Request(AddressRequest::Vip(vip));
                sources.retain(|source| *source != leased);
                sources
                    .iter_mut()
                    .filter(|source| **source == request)
                    .for_each(|source| *source = leased.clone());
            }
        }
        Ok(sources)
    }

    pub(crate) fn status(&self, mac: MacAddress) -> Option<&LeaseStatus> {
        self.statuses.get(&mac)
    }

    /// Returns all leased addresses, with the hardware addresses of their leases.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = (Vip, MacAddress)> {
        self.statuses
            .iter()
            .flat_map(|(mac, status)| status.addresses.iter().map(|vip| (*vip, *mac)))
    }

    /// Returns all Services that ask for DHCP, with their UIDs.
    pub(crate) fn services(&self) -> impl Iterator<Item = (&ServiceKey, &String)> {
        self.requests.iter().map(|(key, request)| (key, &request.uid))
    }

    pub(crate) const fn control_plane(&self) -> Option<&ClientSpec> {
        self.control_plane.as_ref()
    }

    fn assignment(&self) -> &Assignment {
        let is_isolated = self.tenant_rules.is_on();
        self.assignment
            .get_or_init(|| assign_leases(&self.requests, self.control_plane.as_ref(), is_isolated))
    }

    pub(crate) fn leases(&self) -> impl Iterator<Item = &SharedLease> {
        self.assignment().leases.values()
    }

    pub(crate) fn lease_of(&self, service: &ServiceKey) -> Option<&ClientSpec> {
        let Assignment { leases, by_service } = self.assignment();
        leases.get(by_service.get(service)?.as_ref().ok()?).map(|lease| &*lease.spec)
    }

    /// Returns the leased address of a Service. Until the clients have seen a lease its record counts, so that a process that
    /// restarts does not remove the address for a moment. An address that a newer record has ended is gone before they have read that,
    /// or this node would report it again.
    pub(crate) fn address(&self, service: &ServiceKey, family: Family) -> Option<Vip> {
        let spec = self.lease_of(service)?;
        let record = spec.record.as_deref();
        let recorded = record.and_then(|record| record.addresses.get(&family));
        let recorded =
            recorded.filter(|recorded| recorded.expires_at > 0).map(|recorded| recorded.address);
        let Some(status) = self.status(spec.mac) else { return recorded };
        let is_outdated = record.is_some_and(|record| {
            record.mac == spec.mac && record.revision > status.record.revision
        });
        let leased = status.addresses.iter().copied().find(|vip| vip.family() == family);
        if is_outdated && leased != recorded { None } else { leased }
    }

    /// Returns the control-plane addresses, given those in DNS. What the own client knows of a family is newer.
    pub(crate) fn control_plane_addresses(&self, resolved: &BTreeSet<Vip>) -> BTreeSet<Vip> {
        let Some(status) = self.control_plane.as_ref().and_then(|spec| self.status(spec.mac))
        else {
            return resolved.clone();
        };
        let unknown =
            resolved.iter().filter(|vip| !status.record.addresses.contains_key(&vip.family()));
        unknown.chain(&status.addresses).copied().collect()
    }

    /// Returns why the annotations of a Service are refused. All nodes know that.
    pub(crate) fn refusal(&self, service: &ServiceKey) -> Option<LeaseProblem> {
        let refused =
            self.assignment().by_service.get(service)?.clone().err().map(LeaseProblem::Refused);
        refused.or_else(|| self.requests.get(service)?.ignored.clone().map(LeaseProblem::Ignored))
    }

    /// Returns the problem of the lease of a Service. Only its holder knows that.
    pub(crate) fn problem(&self, service: &ServiceKey) -> Option<LeaseProblem> {
        self.status(self.lease_of(service)?.mac)?.problem.clone()
    }

    /// Returns the annotations that this node has to write to `service`.
    pub(crate) fn annotations_to_write(&self, service: &Service) -> Option<AnnotationChanges> {
        let record = &self
            .status(self.lease_of(&service.key)?.mac)
            .filter(|status| status.is_writer)?
            .record;
        let own = self.requests.get(&service.key)?.spec.as_ref()?.as_ref().ok()?;
        let written = own
            .record
            .as_ref()
            .filter(|written| written.mac == record.mac)
            .map_or(0, |written| written.revision);
        (written < record.revision).then(|| {
            let addresses: Vec<String> =
                record.addresses.values().map(|recorded| recorded.address.to_string()).collect();
            let mut annotations = BTreeMap::from([
                (REQUESTED_IP, addresses.join(",")),
                (DHCP_LEASE, format!("uid={} {record}", service.uid)),
            ]);
            // One that a person has written keeps its spelling.
            annotations.extend(
                (!own.is_mac_preset || own.mac != record.mac)
                    .then(|| (HWADDR, record.mac.to_string())),
            );
            annotations.into_iter().map(|(name, value)| (name, Some(value))).collect()
        })
    }
}

/// Returns the record on a Service, unless it came with a copy of another one, whose lease may have been released.
fn recorded_lease(service: &Service) -> Option<DhcpLeaseRecord> {
    let text = service.options.dhcp.as_ref()?.record.as_ref()?;
    text.split_whitespace()
        .find(|field| field.strip_prefix("uid=") == Some(&service.uid))
        .and(DhcpLeaseRecord::parse(text))
}

/// Returns the client that `annotations` describe, or what is wrong with them.
fn parse_client(
    service: &Service,
    families: BTreeSet<Family>,
    annotations: DhcpAnnotations,
) -> Result<ClientSpec, String> {
    let uid = service.uid.as_str();
    let invalid =
        |name: &str, value: &str, valid: &str| format!("{name} is {value:?}, use {valid}");
    let macvlan = annotations.macvlan_name.unwrap_or_else(|| default_macvlan(uid));
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    if macvlan.len() > 15 || !macvlan.chars().all(is_allowed) || macvlan.starts_with(['-', '.']) {
        return Err(invalid(
            MACVLAN_NAME,
            &macvlan,
            "at most 15 letters, digits, dashes, underscores and dots",
        ));
    }
    if RESERVED_NAMES.iter().any(|reserved| macvlan.starts_with(reserved)) {
        return Err(invalid(
            MACVLAN_NAME,
            &macvlan,
            "a name that no other program needs, such as vip-web",
        ));
    }
    let mut spec = ClientSpec::new(uid, macvlan, families);
    if let Some(text) = &annotations.hwaddr {
        let mac = MacAddress::parse(text)
            .ok_or_else(|| invalid(HWADDR, text, "the form 02:00:00:12:34:56"))?;
        if !mac.is_unicast() {
            return Err(invalid(HWADDR, text, "an address that is neither multicast nor zero"));
        }
        (spec.mac, spec.is_mac_preset) = (mac, mac != derived_mac(uid));
    }
    if let Some(text) = &annotations.hostname {
        let name = text.strip_suffix('.').unwrap_or(text);
        if name.len() > MAX_HOSTNAME_LENGTH
            || !is_dns_subdomain(&name.to_ascii_lowercase().replace('_', "x"))
        {
            return Err(invalid(HOSTNAME, text, "a host name of letters, digits, dashes and dots"));
        }
        spec.hostname = Some(name.to_owned());
    }
    if let Some(text) = &annotations.requested_ip {
        let requested = parse_address_list(text)
            .map_err(|_| invalid(REQUESTED_IP, text, "one address for each family"))?;
        spec.requested = requested.into_iter().filter_map(AddressRequest::vip).take(2).collect();
    }
    if let Some(text) = &annotations.rp_filter {
        spec.rp_filter = text
            .parse()
            .ok()
            .filter(|mode| *mode <= 2)
            .ok_or_else(|| invalid(RP_FILTER, text, "0, 1 or 2"))?;
    }
    spec.record = recorded_lease(service).filter(|record| record.mac == spec.mac).map(Arc::new);
    spec.client_name = spec.record.as_ref().map_or_else(
        || client_name(annotations.hostname.as_ref()),
        |record| record.client_name.clone(),
    );
    (spec.broadcast, spec.uses_node_mac) =
        (annotations.broadcast, annotations.node_mac == Some(true));
    // kube-vip leaves no record. Its status, which users cannot write, shows that the addresses were this Service's.
    let reported = spec
        .requested
        .iter()
        .filter(|vip| service.ingress.iter().any(|ingress| ingress.ip == vip.ip()));
    let addresses: BTreeMap<_, _> =
        reported.map(|vip| (vip.family(), Box::new(RecordedAddress::ended(*vip)))).collect();
    if spec.record.is_none() && !addresses.is_empty() {
        spec.record =
            Some(Arc::new(DhcpLeaseRecord { addresses, ..DhcpLeaseRecord::empty(&spec) }));
    }
    spec.service_uids = vec![uid.to_owned()];
    Ok(spec)
}

/// Returns the name that kube-vip gives the macvlan interface of the Service with this UID.
#[must_use]
pub fn default_macvlan(uid: &str) -> String {
    "vip-".chars().chain(uid.chars().filter(char::is_ascii_alphanumeric).take(8)).collect()
}

/// Gives each request a lease. Services with the same interface name share one, and so do those with the same host name and no
/// interface name: kube-vip sends that as client identifier. If tenants are isolated, only within a namespace.
fn assign_leases(
    requests: &BTreeMap<ServiceKey, Request>,
    control_plane: Option<&ClientSpec>,
    is_isolated: bool,
) -> Assignment {
    let mut assignment = Assignment::default();
    let mut valid = Vec::new();
    for (key, request) in requests {
        match &request.spec {
            Some(Ok(spec)) => valid.push((key, request, spec)),
            Some(Err(error)) => drop(assignment.by_service.insert(key.clone(), Err(error.clone()))),
            None => {}
        }
    }
    let is_established = |spec: &ClientSpec| {
        spec.record.as_ref().is_some_and(|record| record.macvlan == spec.macvlan)
    };
    // A lease that runs is not taken by a Service that comes later, is edited, or has a copy of its annotations.
    valid.sort_by_cached_key(|(_, request, spec)| {
        let has_no_identity = spec.record.is_none() && !spec.is_mac_preset;
        let is_own = [spec.macvlan == default_macvlan(&request.uid), !spec.is_mac_preset];
        let is_chosen = is_own.map(|is_own| !(is_own && is_established(spec)));
        (
            !is_established(spec),
            !request.is_confirmed,
            is_chosen,
            spec.record.is_none(),
            has_no_identity,
            request.created,
        )
    });
    let (mut by_macvlan, mut by_hostname, mut client_names) =
        (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    client_names.extend(control_plane.and_then(|spec| spec.client_name.clone()));
    for (key, request, spec) in valid {
        let same_name = spec
            .hostname
            .as_ref()
            .filter(|_| !request.has_macvlan_name)
            .and_then(|hostname| by_hostname.get(hostname))
            .filter(|mac| {
                **mac == spec.mac
                    || !is_established(spec)
                    || spec.client_name.as_ref().is_some_and(|name| client_names.contains(name))
            });
        let shared = by_macvlan
            .get(&spec.macvlan)
            .or(same_name)
            .and_then(|mac| assignment.leases.get_mut(mac));
        let result = match shared {
            Some(lease)
                if is_isolated
                    && lease.services.iter().any(|other| other.namespace != key.namespace) =>
            {
                Err(format!(
                    "a Service of another namespace has the same {MACVLAN_NAME} or {HOSTNAME}, use another"
                ))
            }
            Some(lease) => Ok(lease.join(key, spec)),
            None => assignment.check_new_lease(spec, control_plane).map(|()| {
                by_macvlan.insert(&spec.macvlan, spec.mac);
                by_hostname.extend(spec.hostname.as_ref().map(|name| (name, spec.mac)));
                let mut lease = SharedLease { spec: Arc::clone(spec), services: vec![key.clone()] };
                if spec.client_name.clone().is_some_and(|name| !client_names.insert(name)) {
                    Arc::make_mut(&mut lease.spec).client_name = None;
                }
                assignment.leases.insert(spec.mac, lease);
                spec.mac
            }),
        };
        assignment.by_service.insert(key.clone(), result);
    }
    assignment
}

impl SharedLease {
    fn join(&mut self, key: &ServiceKey, other: &ClientSpec) -> MacAddress {
        let spec = Arc::make_mut(&mut self.spec);
        self.services.push(key.clone());
        spec.service_uids.extend_from_slice(&other.service_uids);
        spec.families.extend(&other.families);
        spec.mac
    }
}

impl Assignment {
    /// Checks that there can be one more lease, for `spec`.
    fn check_new_lease(
        &self,
        spec: &ClientSpec,
        control_plane: Option<&ClientSpec>,
    ) -> Result<(), String> {
        let host =
            |spec: &ClientSpec| spec.hostname.as_ref()?.split('.').next().map(str::to_lowercase);
        if let Some(other) = self.leases.get(&spec.mac).and_then(|lease| lease.services.first()) {
            Err(format!(
                "Service {other} has the hardware address {}; remove {HWADDR}, or give both the same {MACVLAN_NAME} to share the lease",
                spec.mac
            ))
        } else if control_plane.is_some_and(|other| {
            other.mac == spec.mac || other.macvlan == spec.macvlan || host(other) == host(spec)
        }) {
            Err(format!(
                "the control plane has the same {HWADDR}, {MACVLAN_NAME} or {HOSTNAME}, use another"
            ))
        } else if self.leases.len() >= MAX_LEASES {
            Err(format!("Services have {MAX_LEASES} leases already, use an address pool"))
        } else {
            Ok(())
        }
    }
}
