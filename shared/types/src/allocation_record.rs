//! FORMAT: the annotation [`ALLOCATION`]. It says which addresses the cloud provider has last accepted
//! for a Service, and how they were chosen. A field that differs from it has been edited, whether
//! or not a provider was running at that time.
//!
//! Services that the original's provider or a release up to 0.4.0 has stored have none, or an outdated one. A Service
//! without a record for its addresses keeps them.

use crate::address::{AddressRequest, Family, Vip, format_address_list, parse_address_list};
use crate::annotations::ALLOCATION;
use crate::limits::max_annotation_len;

/// Written as `addresses=192.0.2.7;from=pool;without=IPv6;spec=ignored;key=1f3a09c2;labels=77b0e4d1;external=5c01d2aa;request=removed;check=pending;served=UID`.
/// All parts but the first are optional, and unknown ones are skipped.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a part of the text by itself")]
pub struct AllocationRecord {
    /// The accepted addresses; at least one.
    pub addresses: Vec<AddressRequest>,
    /// Whether the provider has chosen them; else the user has.
    pub is_from_pool: bool,
    /// Whether they are those in `spec.externalIPs`, and follow that field.
    pub is_external: bool,
    /// Hash of `spec.externalIPs` when they were chosen; 0 if it was empty.
    pub external_ips: u32,
    /// A family that the Service had when its user chose addresses of the other one only.
    pub omitted_family: Option<Family>,
    /// Whether `spec.loadBalancerIP` had another address already, which is therefore no edit.
    pub ignores_spec: bool,
    /// Hash of the sharing key that the addresses were chosen for.
    pub sharing_key: Option<u32>,
    /// Hash of the labels that a pool was chosen for.
    pub labels: Option<u32>,
    /// Whether a user asks for the addresses.
    pub request: UserRequest,
    /// No user asks for the addresses, and the nodes have not said yet whether they can work.
    pub awaits_check: bool,
    /// The UID of a restored Service that was accepted here. Without its status, as after `kubectl vip
    /// cleanup`, the next provider would take it for a new copy, which has another UID.
    pub served_uid: Option<String>,
}

/// Whether a user asks for addresses that the provider has written, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum UserRequest {
    /// Only the user or only the provider has written the addresses, or a release before 0.7.0 has stored the record.
    #[default]
    Unrecorded,
    /// The provider's field will stay behind when the user's is removed.
    Present,
    /// Only the provider's field is left.
    Removed,
}

impl AllocationRecord {
    /// Reads the value of the annotation. `None` if it is damaged, or has no address.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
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
                ("served", uid) => record.served_uid = Some(uid.to_owned()),
                _ => {}
            }
        }
        if record.addresses.is_empty() { None } else { Some(record) }
    }

    /// Returns the value of the annotation. `None` if it is so long that all versions would refuse the Service.
    #[must_use]
    pub fn format(&self) -> Option<String> {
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
        parts.extend(self.served_uid.as_ref().map(|uid| format!("served={uid}")));
        let text = parts.join(";");
        if text.len() > max_annotation_len(ALLOCATION)? { None } else { Some(text) }
    }

    /// Returns whether `vip` is among the accepted addresses.
    #[must_use]
    pub fn has(&self, vip: Vip) -> bool {
        self.addresses.contains(&AddressRequest::Vip(vip))
    }

    /// Returns whether a provider has noted that the addresses are those of a copy, and may not work here.
    #[must_use]
    pub fn marks_unchecked_copy(&self) -> bool {
        self.awaits_check && self.request != UserRequest::Removed
    }

    /// Returns whether a provider has chosen the addresses, and no user is known to ask for them.
    #[must_use]
    pub fn is_chosen_by_provider(&self) -> bool {
        self.is_from_pool && self.request != UserRequest::Present
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_is_printed_as_it_was_read_and_unknown_ones_are_skipped() {
        for text in [
            "addresses=192.0.2.7",
            "addresses=192.0.2.7,::;from=externalIPs;external=5c01d2aa;request=present",
            "addresses=192.0.2.7;from=pool;without=IPv6;spec=ignored;key=1f3a09c2;labels=07b0e4d1;\
             request=removed;check=pending;served=0b1c-2d",
        ] {
            let record = AllocationRecord::parse(&format!("{text};later=1")).unwrap();
            assert_eq!(record.format().as_deref(), Some(text));
        }
    }

    #[test]
    fn last_of_several_uids_counts() {
        // Records that 0.7.0 has stored have one for each cleanup after a restore.
        let record = AllocationRecord::parse("addresses=192.0.2.7;served=old;served=new").unwrap();
        assert_eq!(record.served_uid.as_deref(), Some("new"));
    }
}
