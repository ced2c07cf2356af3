//! The annotation [`types::annotations::ALLOCATION`]: which addresses the provider has last accepted
//! for a Service, and how they were chosen. A field that differs from it has been edited, whether
//! or not a provider was running at that time.
//!
//! Versions up to 0.4.0 neither write nor update it. A Service without a record for its addresses
//! keeps them.

use crate::state::request::{allocated_from, metallb_ips};
use crate::state::sharing_keys::sharing_key;
use types::address::{AddressRequest, Family, Vip, format_address_list, parse_address_list};
use types::annotations::ALLOCATION;
use types::hash::hash64;
use types::kubernetes::{FamilyPolicy, Service};
use types::limits::max_annotation_len;

/// Written as `addresses=192.0.2.7;from=pool;without=IPv6;spec=ignored;key=1f3a09c2;labels=77b0e4d1;external=5c01d2aa;request=removed;check=pending`.
/// All parts but the first are optional, and unknown ones are skipped.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a part of the text by itself")]
pub(crate) struct AllocationRecord {
    pub(crate) addresses: Vec<AddressRequest>,
    /// Whether the provider has chosen them; else the user has.
    pub(crate) is_from_pool: bool,
    /// Whether they are those in `spec.externalIPs`, and follow that field.
    pub(crate) is_external: bool,
    /// The [`external_ips_hash`] when they were chosen.
    pub(crate) external_ips: u32,
    /// A family that the Service had when its user chose addresses of the other one only.
    pub(crate) omitted_family: Option<Family>,
    /// Whether `spec.loadBalancerIP` had another address already, which is therefore no edit.
    pub(crate) ignores_spec: bool,
    /// The [`sharing_key_hash`] that the addresses were chosen for.
    pub(crate) sharing_key: Option<u32>,
    /// The [`labels_hash`] that a pool was chosen for.
    pub(crate) labels: Option<u32>,
    pub(crate) request: UserRequest,
    /// No user asks for the addresses, and the nodes have not said yet whether they can work.
    pub(crate) awaits_check: bool,
}

/// Whether a user asks for addresses that the provider has written, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum UserRequest {
    /// Only the user or only the provider has written the addresses, or the record is from before 0.7.0.
    #[default]
    Unrecorded,
    /// The provider's field will stay behind when the user's is removed.
    Present,
    Removed,
}

/// Returns the value by which an edit of `spec.externalIPs` is recognised; 0 if it is empty.
pub(crate) fn external_ips_hash(service: &Service) -> u32 {
    let mut listed = service.options.external_ips.to_vec();
    if listed.is_empty() {
        return 0;
    }
    listed.sort_unstable();
    let requests: Vec<_> = listed.into_iter().map(AddressRequest::Vip).collect();
    short_hash(&format_address_list(&requests)).max(1)
}

impl AllocationRecord {
    /// Returns the record for `addresses` that the user has chosen.
    pub(crate) fn for_request(service: &Service, addresses: &[AddressRequest]) -> Self {
        Self {
            addresses: addresses.to_vec(),
            omitted_family: missing_family(service, addresses),
            sharing_key: sharing_key_hash(service),
            external_ips: external_ips_hash(service),
            ..Self::default()
        }
    }

    /// Returns the record for `addresses` that the provider has decided on.
    pub(crate) fn for_allocation(
        service: &Service,
        addresses: &[AddressRequest],
        is_from_pool: bool,
    ) -> Self {
        if is_from_pool {
            return Self::for_pool(service, addresses);
        }
        // The annotation of MetalLB takes precedence, also where it has the same addresses.
        let is_listed = |address: &AddressRequest| {
            address.vip().is_some_and(|vip| service.options.external_ips.contains(&vip))
        };
        let is_external = metallb_ips(service).is_none() && addresses.iter().all(is_listed);
        Self { is_external, ..Self::for_request(service, addresses) }
    }

    /// Returns the record for `addresses` that are taken from a pool, or adopted from the status.
    pub(crate) fn for_pool(service: &Service, addresses: &[AddressRequest]) -> Self {
        let mut record =
            Self { addresses: addresses.to_vec(), is_from_pool: true, ..Self::default() };
        record.external_ips = external_ips_hash(service);
        // `kubectl replace` may have changed the sharing key and the labels since an address in the status
        // was chosen.
        let is_adopted = addresses
            .iter()
            .filter_map(|address| address.vip())
            .any(|vip| service.has_in_status(vip));
        if !is_adopted {
            record.labels = labels_hash(service);
        }
        // Under MetalLB, Services often have the same sharing key although they cannot all share an address.
        let allocation = service.options.allocation.as_deref();
        if !is_adopted || allocation.is_none_or(|options| options.sharing_key.is_none()) {
            record.sharing_key = sharing_key_hash(service);
        }
        record
    }

    /// Returns the record in the annotation, which may be for other addresses than the Service has.
    pub(crate) fn stored(service: &Service) -> Option<Self> {
        Self::parse(service.options.allocation_record.as_deref()?)
    }

    /// Returns the stored record if it is for the addresses that the Service has. Only a difference from
    /// this one moves a Service.
    pub(crate) fn confirmed(service: &Service) -> Option<Self> {
        Self::stored(service)
            .filter(|stored| listed_addresses(service).as_ref() == Some(&stored.addresses))
    }

    /// Returns the `confirmed` record, or else one derived from `metadata.managedFields`. `None`: the
    /// addresses were edited, or it is not known who wrote them.
    pub(crate) fn current(service: &Service) -> Option<Self> {
        let addresses = listed_addresses(service)?;
        if let Some(record) = Self::confirmed(service) {
            return Some(record);
        }
        if !(service.is_managed && service.options.by_provider.annotation) {
            return None;
        }
        let mut record = Self::for_request(service, &addresses);
        if looks_chosen_by_provider(service) {
            record.is_from_pool = true;
            record.omitted_family = None;
            record.sharing_key = None;
            // The labels that the Service had when its pool was chosen are unknown, so any labels that select
            // an earlier pool count as a change.
            record.labels = None;
        }
        Some(record)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut record = Self::default();
        for part in text.split(';').filter_map(|part| part.split_once('=')) {
            match part {
                ("addresses", list) => record.addresses = parse_address_list(list).ok()?,
                ("from", "pool") => record.is_from_pool = true,
                ("from", "externalIPs") => record.is_external = true,
                ("external", hash) => record.external_ips = u32::from_str_radix(hash, 16).ok()?,
                ("without", "IPv4") => record.omitted_family = Some(Family::V4),
                ("without", "IPv6") => record.omitted_family = Some(Family::V6),
                ("spec", "ignored") => record.ignores_spec = true,
                ("request", "present") => record.request = UserRequest::Present,
                ("request", "removed") => record.request = UserRequest::Removed,
                ("check", "pending") => record.awaits_check = true,
                ("key", hash) => record.sharing_key = u32::from_str_radix(hash, 16).ok(),
                ("labels", hash) => record.labels = u32::from_str_radix(hash, 16).ok(),
                _ => {}
            }
        }
        if record.addresses.is_empty() { None } else { Some(record) }
    }

    /// Returns the value of the annotation. `None` if it is so long that all versions would refuse the Service.
    pub(crate) fn format(&self) -> Option<String> {
        let mut parts = vec![format!("addresses={}", format_address_list(&self.addresses))];
        if self.is_from_pool {
            parts.push("from=pool".to_owned());
        }
        if self.is_external {
            parts.push("from=externalIPs".to_owned());
        }
        parts.extend(self.omitted_family.map(|family| format!("without={family}")));
        if self.ignores_spec {
            parts.push("spec=ignored".to_owned());
        }
        parts.extend(self.sharing_key.map(|hash| format!("key={hash:08x}")));
        parts.extend(self.labels.map(|hash| format!("labels={hash:08x}")));
        if self.external_ips != 0 {
            parts.push(format!("external={:08x}", self.external_ips));
        }
        match self.request {
            UserRequest::Unrecorded => {}
            UserRequest::Present => parts.push("request=present".to_owned()),
            UserRequest::Removed => parts.push("request=removed".to_owned()),
        }
        if self.awaits_check {
            parts.push("check=pending".to_owned());
        }
        let text = parts.join(";");
        if text.len() > max_annotation_len(ALLOCATION)? { None } else { Some(text) }
    }
}

/// Returns whether a provider that wrote the annotation has also chosen its addresses. It then wrote
/// `spec.loadBalancerIP`, too, unless a manifest has that field or the Service came from MetalLB.
fn looks_chosen_by_provider(service: &Service) -> bool {
    let options = &service.options;
    if metallb_ips(service).is_some() {
        return false;
    }
    match service.load_balancer_ip {
        Some(_) => options.by_provider.load_balancer_ip,
        None => options.applied.load_balancer_ip || allocated_from(service).is_some(),
    }
}

/// Returns the addresses in the annotation; `None` if there is none, a DNS name or a typing error.
fn listed_addresses(service: &Service) -> Option<Vec<AddressRequest>> {
    let addresses = parse_address_list(service.loadbalancer_ips.as_deref()?).ok()?;
    if addresses.is_empty() { None } else { Some(addresses) }
}

/// Returns whether the Service shows that a user has put other addresses into its annotation.
pub(crate) fn has_edited_annotation(service: &Service) -> bool {
    let Some(addresses) = listed_addresses(service) else { return false };
    if AllocationRecord::current(service).is_some() {
        return false;
    }
    AllocationRecord::stored(service).is_some()
        || (service.options.by_provider.load_balancer_ip
            && !spec_agrees(service.load_balancer_ip.as_deref(), &addresses))
}

/// Returns the addresses of a Service with our label, without those that are new by an edit.
pub(crate) fn accepted_vips(service: &Service) -> Vec<Vip> {
    let mut addresses = service.requested_addresses().unwrap_or_default();
    if let Some(record) = AllocationRecord::current(service).or(AllocationRecord::stored(service)) {
        // After a rollback, 0.4.0 accepts an edit by copying it to the spec, and leaves the record.
        let spec = service
            .load_balancer_ip
            .as_deref()
            .filter(|_| service.options.by_provider.load_balancer_ip);
        let copied = parse_address_list(spec.unwrap_or_default()).unwrap_or_default();
        addresses.retain(|address| record.addresses.contains(address) || copied.contains(address));
    } else if has_edited_annotation(service) {
        addresses.clear();
    }
    addresses.iter().filter_map(|address| address.vip()).collect()
}

/// Returns whether `spec`, a value of `spec.loadBalancerIP`, asks for nothing but `addresses`.
pub(crate) fn spec_agrees(spec: Option<&str>, addresses: &[AddressRequest]) -> bool {
    parse_address_list(spec.unwrap_or_default())
        .is_ok_and(|specified| specified.iter().all(|address| addresses.contains(address)))
}

/// Returns a family that a dual-stack Service has and `addresses` lack.
pub(crate) fn missing_family(service: &Service, addresses: &[AddressRequest]) -> Option<Family> {
    if service.family_policy == FamilyPolicy::SingleStack {
        return None;
    }
    let mut families = service.families.iter().copied();
    families.find(|family| addresses.iter().all(|address| address.family() != *family))
}

pub(crate) fn sharing_key_hash(service: &Service) -> Option<u32> {
    sharing_key(service).map(short_hash)
}

pub(crate) fn labels_hash(service: &Service) -> Option<u32> {
    let labels = &service.options.labels;
    if labels.is_empty() {
        return None;
    }
    let pairs: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    Some(short_hash(&pairs.join(",")))
}

/// A collision only costs a warning, or hides an edit.
pub(crate) fn short_hash(text: &str) -> u32 {
    u32::try_from(hash64(text.as_bytes()) >> 32).unwrap_or_default()
}
