//! Batches: changes that the kernel applies in one transaction.

use crate::wire::netlink::{
    Attributes, NLM_F_ACK, NLM_F_REQUEST, encode_message, nested_attribute, nfgenmsg, parse_string,
};
use crate::wire::nftables::rule::{Rule, data_value, goto_verdict};
use crate::wire::nftables::set::{Element, ElementLifetime, KeyType, Set, TYPE_INTEGER};
use crate::wire::nftables::table::TableFamily;
use crate::wire::nftables::uapi::*;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use types::address::{Family, MacAddress};

/// Maximum number of elements in one message: each has up to 40 bytes, and the list must fit into one attribute (64
/// KiB).
const MAX_ELEMENTS_PER_MESSAGE: usize = 1_000;
/// The same for the entries of a verdict map: each has up to 56 bytes, and the name of a chain of up to 256.
const MAX_GOTOS_PER_MESSAGE: usize = 200;
/// Limit of [`Batch::packed`]. A transaction must fit into the socket buffer, for which the kernel allows twice 208 KiB.
const MAX_PACKED_LEN: usize = 200 << 10;
/// Length of the headers of a request.
const REQUEST_HEADER_LEN: usize = 20;

/// Hook of a chain (`enum nf_dev_hooks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hook {
    /// Received frames, right after the driver.
    Ingress = 0,
    /// Frames to be sent, before the queue of the device (Linux 5.16 and later).
    Egress = 1,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Request {
    family: TableFamily,
    message: u8,
    flags: u16,
    attributes: Attributes,
}

/// Numbers of rules, by family and name of their chain.
pub type RuleCounts = BTreeMap<(TableFamily, String), u32>;

/// Transaction. Requests are added for one table; [`Batch::and`] joins those for several.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batch {
    family: TableFamily,
    table: String,
    requests: Vec<Request>,
}

impl Batch {
    /// Creates an empty transaction for `table`.
    #[must_use]
    pub fn new(family: impl Into<TableFamily>, table: &str) -> Self {
        Self { family: family.into(), table: table.to_owned(), requests: Vec::new() }
    }

    /// Appends the requests of `other`, which may be for another table.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.requests.extend(other.requests);
        self
    }

    /// Joins small `steps` to as few transactions as fit into the socket buffer, in their order. Each commit has a fixed cost.
    pub fn packed(steps: impl IntoIterator<Item = Self>) -> impl Iterator<Item = Self> {
        let mut steps = steps.into_iter().filter(|step| !step.is_empty()).peekable();
        std::iter::from_fn(move || {
            let mut batch = steps.next()?;
            let mut length = batch.encoded_len();
            while let Some(step) =
                steps.next_if(|step| length + step.encoded_len() <= MAX_PACKED_LEN)
            {
                length += step.encoded_len();
                batch = batch.and(step);
            }
            Some(batch)
        })
    }

    fn encoded_len(&self) -> usize {
        let lengths = self.requests.iter().map(|request| request.attributes.as_bytes().len());
        lengths.map(|length| REQUEST_HEADER_LEN + length).sum()
    }

    /// Adds the table; no effect if it exists.
    pub fn add_table(self) -> Self {
        let attributes =
            Attributes::new().string(NFTA_TABLE_NAME, &self.table).be32(NFTA_TABLE_FLAGS, 0);
        self.push(NFT_MSG_NEWTABLE, 0, attributes)
    }

    /// Deletes the table with all its contents; a missing one is no error.
    #[must_use]
    pub fn delete_table_if_present(self) -> Self {
        let attributes = Attributes::new().string(NFTA_TABLE_NAME, &self.table);
        self.add_table().push(NFT_MSG_DELTABLE, 0, attributes)
    }

    /// Deletes the table if it has this handle; the batch fails with ENOENT if not.
    #[must_use]
    pub fn delete_table_by_handle(self, handle: u64) -> Self {
        self.push(NFT_MSG_DELTABLE, 0, Attributes::new().be64(NFTA_TABLE_HANDLE, handle))
    }

    /// Adds the table, empty, in place of an existing one.
    pub fn replace_table(self) -> Self {
        self.delete_table_if_present().add_table()
    }

    /// Adds a chain that rules go to.
    pub fn add_chain(self, name: &str) -> Self {
        let attributes = self.chain_attributes(name);
        self.push(NFT_MSG_NEWCHAIN, NLM_F_CREATE, attributes)
    }

    /// `chain <name> { type <kind> hook <hook> priority <priority>; policy accept; }`
    pub fn add_base_chain(self, name: &str, kind: &str, hook: u32, priority: i32) -> Self {
        self.add_hooked_chain(name, kind, hook_attributes(hook, priority))
    }

    /// `chain <name> { type filter hook <hook> device <device> priority 0; policy accept; }`
    pub fn add_device_chain(self, name: &str, hook: Hook, device: &str) -> Self {
        self.add_ordered_device_chain(name, hook, device, 0)
    }

    /// The same with another priority.
    pub fn add_ordered_device_chain(
        self,
        name: &str,
        hook: Hook,
        device: &str,
        priority: i32,
    ) -> Self {
        let hook = hook_attributes(hook as u32, priority).string(NFTA_HOOK_DEV, device);
        self.add_hooked_chain(name, "filter", hook)
    }

    /// Deletes a chain that nothing goes to, with its rules.
    pub fn delete_chain(self, name: &str) -> Self {
        let attributes = self.chain_attributes(name);
        self.push(NFT_MSG_DELCHAIN, 0, attributes)
    }

    fn add_hooked_chain(self, name: &str, kind: &str, hook: Attributes) -> Self {
        let chain = self.chain_attributes(name).string(NFTA_CHAIN_TYPE, kind);
        let chain = chain.be32(NFTA_CHAIN_POLICY, NF_ACCEPT).nested(NFTA_CHAIN_HOOK, hook);
        self.push(NFT_MSG_NEWCHAIN, NLM_F_CREATE, chain)
    }

    fn chain_attributes(&self, name: &str) -> Attributes {
        Attributes::new().string(NFTA_CHAIN_TABLE, &self.table).string(NFTA_CHAIN_NAME, name)
    }

    /// Appends `rules` to `chain`.
    pub fn add_rules(self, chain: &str, rules: impl IntoIterator<Item = Rule>) -> Self {
        let named =
            Attributes::new().string(NFTA_RULE_TABLE, &self.table).string(NFTA_RULE_CHAIN, chain);
        rules.into_iter().fold(self, |batch, Rule(expressions)| {
            let rule = named.clone().nested(NFTA_RULE_EXPRESSIONS, expressions);
            batch.push(NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, rule)
        })
    }

    /// Adds a named counter.
    pub fn add_counter(self, name: &str) -> Self {
        let counter = self.counter_attributes(name).nested(NFTA_OBJ_DATA, Attributes::new());
        self.push(NFT_MSG_NEWOBJ, NLM_F_CREATE, counter)
    }

    /// Deletes a named counter that no rule uses.
    pub fn delete_counter(self, name: &str) -> Self {
        let counter = self.counter_attributes(name);
        self.push(NFT_MSG_DELOBJ, 0, counter)
    }

    fn counter_attributes(&self, name: &str) -> Attributes {
        let table = Attributes::new().string(NFTA_OBJ_TABLE, &self.table);
        table.string(NFTA_OBJ_NAME, name).be32(NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER)
    }

    /// Deletes a set that no rule uses.
    pub fn delete_set(self, name: &str) -> Self {
        let set = Attributes::new().string(NFTA_SET_TABLE, &self.table).string(NFTA_SET_NAME, name);
        self.push(NFT_MSG_DELSET, 0, set)
    }

    /// Adds `map`, whose values are verdicts.
    pub fn add_verdict_map(self, map: &Set) -> Self {
        let attributes = self
            .set_attributes(map, NFT_SET_MAP)
            .be32(NFTA_SET_DATA_TYPE, NFT_DATA_VERDICT)
            .be32(NFTA_SET_ID, map.id)
            .bytes(NFTA_SET_USERDATA, &map.key.userdata());
        self.push(NFT_MSG_NEWSET, NLM_F_CREATE, attributes)
    }

    /// Adds keys to such a map, each with the chain to go to.
    pub fn add_gotos(self, map: &Set, entries: &[(Element, &str)]) -> Self {
        entries.chunks(MAX_GOTOS_PER_MESSAGE).fold(self, |batch, chunk| {
            let list = chunk.iter().fold(Attributes::new(), |list, (key, chain)| {
                let verdict = Attributes::new().nested(NFTA_DATA_VERDICT, goto_verdict(chain));
                list.nested(
                    NFTA_LIST_ELEM,
                    element_attributes(key, None).nested(NFTA_SET_ELEM_DATA, verdict),
                )
            });
            batch.add_element_list(map, list)
        })
    }

    /// Adds `set`. `lifetime` is that of elements that rules add; other sets ignore it.
    pub fn add_set(self, set: &Set, lifetime: Option<Duration>) -> Self {
        let flags = match set.lifetime {
            ElementLifetime::SharedTimeout { .. } => NFT_SET_EVAL | NFT_SET_TIMEOUT,
            ElementLifetime::TimeoutPerElement => NFT_SET_TIMEOUT,
            ElementLifetime::Permanent => 0,
        };
        let mut attributes = self.set_attributes(set, flags).be32(NFTA_SET_ID, set.id);
        if let (ElementLifetime::SharedTimeout { size }, Some(lifetime)) = (set.lifetime, lifetime)
        {
            attributes = attributes
                .nested(NFTA_SET_DESC, Attributes::new().be32(NFTA_SET_DESC_SIZE, size))
                .be64(NFTA_SET_TIMEOUT, to_milliseconds(lifetime));
        }
        let attributes = attributes.bytes(NFTA_SET_USERDATA, &set.key.userdata());
        self.push(NFT_MSG_NEWSET, NLM_F_CREATE, attributes)
    }

    /// Adds `set`, whose elements are ranges of addresses.
    pub fn add_interval_set(self, set: &Set) -> Self {
        let attributes = (self.set_attributes(set, NFT_SET_INTERVAL).be32(NFTA_SET_ID, set.id))
            .bytes(NFTA_SET_USERDATA, &set.key.userdata());
        self.push(NFT_MSG_NEWSET, NLM_F_CREATE, attributes)
    }

    /// Adds `ranges`, which do not touch each other, to such a set. The kernel takes the first address of each, and the one after it.
    pub fn add_intervals(self, set: &Set, ranges: &[RangeInclusive<u128>]) -> Self {
        let unused = 16_usize.saturating_sub(set.key.type_and_length().1 as usize);
        let element = |number: u128| {
            let octets = number.to_be_bytes();
            let (high, low) = octets.split_at_checked(unused)?;
            high.iter()
                .all(|octet| *octet == 0)
                .then(|| element_attributes(&Element(low.to_vec()), None))
        };
        ranges.chunks(MAX_ELEMENTS_PER_MESSAGE / 2).fold(self, |batch, chunk| {
            let elements = chunk.iter().flat_map(|range| {
                let end = range.end().checked_add(1).and_then(element);
                let end = end.map(|end| end.be32(NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_INTERVAL_END));
                element(*range.start()).into_iter().chain(end)
            });
            let list =
                elements.fold(Attributes::new(), |list, one| list.nested(NFTA_LIST_ELEM, one));
            batch.add_element_list(set, list)
        })
    }

    /// Adds `map`, whose values are hardware addresses, with `entries` that expire after `lifetime`.
    pub fn add_mac_map(
        self,
        map: &Set,
        entries: &[(Element, MacAddress)],
        lifetime: Duration,
    ) -> Self {
        let attributes = self
            .set_attributes(map, NFT_SET_MAP | NFT_SET_TIMEOUT)
            .be32(NFTA_SET_DATA_TYPE, TYPE_INTEGER)
            .be32(NFTA_SET_DATA_LEN, 6)
            .be32(NFTA_SET_ID, map.id)
            .bytes(NFTA_SET_USERDATA, &map.key.mac_map_userdata());
        let batch = self.push(NFT_MSG_NEWSET, NLM_F_CREATE, attributes);
        entries.chunks(MAX_ELEMENTS_PER_MESSAGE / 2).fold(batch, |batch, chunk| {
            let list = chunk.iter().fold(Attributes::new(), |list, (key, mac)| {
                let entry = element_attributes(key, Some(lifetime));
                list.nested(
                    NFTA_LIST_ELEM,
                    entry.nested(NFTA_SET_ELEM_DATA, data_value(&mac.octets())),
                )
            });
            batch.add_element_list(map, list)
        })
    }

    fn set_attributes(&self, set: &Set, flags: u32) -> Attributes {
        let (key_type, key_length) = set.key.type_and_length();
        Attributes::new()
            .string(NFTA_SET_TABLE, &self.table)
            .string(NFTA_SET_NAME, set.name)
            .be32(NFTA_SET_FLAGS, flags)
            .be32(NFTA_SET_KEY_TYPE, key_type)
            .be32(NFTA_SET_KEY_LEN, key_length)
    }

    /// Adds `elements` to `set`, each with `lifetime`, or without one of its own.
    ///
    /// Before Linux 6.12, an element that exists keeps its old lifetime.
    pub fn add_elements(self, set: &Set, elements: &[Element], lifetime: Option<Duration>) -> Self {
        element_lists(elements, lifetime)
            .fold(self, |batch, list| batch.add_element_list(set, list))
    }

    fn add_element_list(self, set: &Set, list: Attributes) -> Self {
        let named = self.list_attributes(set).be32(NFTA_SET_ELEM_LIST_SET_ID, set.id);
        self.push(NFT_MSG_NEWSETELEM, NLM_F_CREATE, named.nested(NFTA_SET_ELEM_LIST_ELEMENTS, list))
    }

    /// Deletes `elements` from `set`. Deleting a missing element fails, so they are added first.
    pub fn delete_elements_if_present(self, set: &Set, elements: &[Element]) -> Self {
        self.add_elements(set, elements, None).delete_elements(set, elements)
    }

    /// Deletes `elements`, all of which `set` has.
    pub fn delete_elements(self, set: &Set, elements: &[Element]) -> Self {
        element_lists(elements, None).fold(self, |batch, list| {
            let attributes = batch.list_attributes(set).nested(NFTA_SET_ELEM_LIST_ELEMENTS, list);
            batch.push(NFT_MSG_DELSETELEM, 0, attributes)
        })
    }

    /// Gives `addresses` a new `lifetime` in the existing `set`. They are deleted first, which kernels before Linux 6.12 need.
    #[must_use]
    pub fn renew_addresses(self, set: &str, addresses: &[IpAddr], lifetime: Duration) -> Self {
        let Some(first) = addresses.first() else { return self };
        let set = Set::expiring(set, 1, KeyType::address(Family::of(*first)));
        let elements: Vec<_> = addresses.iter().copied().map(Element::from_address).collect();
        let without = self.delete_elements_if_present(&set, &elements);
        without.add_elements(&set, &elements, Some(lifetime))
    }

    /// Deletes all elements of `set`.
    pub fn flush_set(self, set: &Set) -> Self {
        let attributes = self.list_attributes(set);
        self.push(NFT_MSG_DELSETELEM, 0, attributes)
    }

    fn list_attributes(&self, set: &Set) -> Attributes {
        let table = Attributes::new().string(NFTA_SET_ELEM_LIST_TABLE, &self.table);
        table.string(NFTA_SET_ELEM_LIST_SET, set.name)
    }

    fn push(mut self, message: u8, flags: u16, attributes: Attributes) -> Self {
        self.requests.push(Request { family: self.family, message, flags, attributes });
        self
    }

    /// Returns the number of rules that it adds to each chain, by family and name.
    #[must_use]
    pub fn rule_counts(&self) -> RuleCounts {
        let mut counts = RuleCounts::new();
        for request in self.requests.iter().filter(|request| request.message == NFT_MSG_NEWRULE) {
            let name = nested_attribute(request.attributes.as_bytes(), &[NFTA_RULE_CHAIN]);
            let name = parse_string(name.unwrap_or_default());
            let count = counts.entry((request.family, name)).or_default();
            *count = count.saturating_add(1);
        }
        counts
    }

    /// Returns [`Self::rule_counts`] of the base chains that this batch creates. For other chains, the kernel counts rules and
    /// references together.
    #[must_use]
    pub fn base_chain_rule_counts(&self) -> RuleCounts {
        let mut all = self.rule_counts();
        let mut counts = RuleCounts::new();
        for request in self.requests.iter().filter(|request| request.message == NFT_MSG_NEWCHAIN) {
            let attributes = request.attributes.as_bytes();
            if nested_attribute(attributes, &[NFTA_CHAIN_HOOK]).is_some() {
                let name = nested_attribute(attributes, &[NFTA_CHAIN_NAME]).unwrap_or_default();
                counts.extend(all.remove_entry(&(request.family, parse_string(name))));
            }
        }
        counts
    }

    /// Returns whether there are no requests.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Sequence number of the acknowledgement for the whole batch, if it is encoded with `first_sequence`.
    #[must_use]
    pub fn last_sequence(&self, first_sequence: u32) -> u32 {
        first_sequence.wrapping_add(u32::try_from(self.requests.len()).unwrap_or(u32::MAX))
    }

    /// Encodes the datagram. BATCH_BEGIN has the sequence number `first_sequence`, the requests follow. Only the last request
    /// asks for an acknowledgement; errors are reported for every request.
    #[must_use]
    pub fn encode(&self, first_sequence: u32) -> Vec<u8> {
        let mut octets = self.encode_without_commit(first_sequence);
        let sequence = self.last_sequence(first_sequence).wrapping_add(1);
        octets.extend(batch_marker(NFNL_MSG_BATCH_END, sequence));
        octets
    }

    /// The same without BATCH_END, as `nft --check` sends it: the kernel answers every request, and applies none.
    #[must_use]
    pub fn encode_without_commit(&self, first_sequence: u32) -> Vec<u8> {
        let mut octets = batch_marker(NFNL_MSG_BATCH_BEGIN, first_sequence);
        let last = self.last_sequence(first_sequence);
        let mut sequence = first_sequence;
        for request in &self.requests {
            sequence = sequence.wrapping_add(1);
            let ack = if sequence == last { NLM_F_ACK } else { 0 };
            let (kind, flags) =
                (message_type(request.message), NLM_F_REQUEST | request.flags | ack);
            let (header, attributes) =
                (nfgenmsg(request.family as u8), request.attributes.as_bytes());
            octets.extend(encode_message(kind, flags, sequence, &header, attributes));
        }
        octets
    }
}

fn batch_marker(kind: u16, sequence: u32) -> Vec<u8> {
    let [high, low] = u16::from(NFNL_SUBSYS_NFTABLES).to_be_bytes();
    encode_message(kind, NLM_F_REQUEST, sequence, &[0, 0, high, low], &[])
}

fn hook_attributes(hook: u32, priority: i32) -> Attributes {
    Attributes::new()
        .be32(NFTA_HOOK_HOOKNUM, hook)
        .be32(NFTA_HOOK_PRIORITY, priority.cast_unsigned())
}

/// Encodes `elements` as values of `NFTA_SET_ELEM_LIST_ELEMENTS`, one for each message, numbered like `nft` does.
fn element_lists(
    elements: &[Element],
    lifetime: Option<Duration>,
) -> impl Iterator<Item = Attributes> {
    elements.chunks(MAX_ELEMENTS_PER_MESSAGE).map(move |chunk| {
        (1..).zip(chunk).fold(Attributes::new(), |list, (number, element)| {
            list.nested(number, element_attributes(element, lifetime))
        })
    })
}

fn element_attributes(key: &Element, lifetime: Option<Duration>) -> Attributes {
    let timeout =
        |lifetime| Attributes::new().be64(NFTA_SET_ELEM_TIMEOUT, to_milliseconds(lifetime));
    lifetime.map(timeout).unwrap_or_default().nested(NFTA_SET_ELEM_KEY, data_value(&key.0))
}

/// Converts to milliseconds; at least 1, because 0 means no expiry.
fn to_milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_chain_rule_counts_leave_out_other_chains() {
        let batch = Batch::new(Family::V4, "table")
            .add_base_chain("base", "filter", NF_INET_PRE_ROUTING, 0)
            .add_chain("other")
            .add_rules("other", [Rule::new().accept()])
            .add_rules("base", [Rule::new().goto("other"), Rule::new().accept()]);
        let expected = RuleCounts::from([((TableFamily::Ip, "base".to_owned()), 2)]);
        assert_eq!(batch.base_chain_rule_counts(), expected);
    }
}
