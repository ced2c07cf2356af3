//! The order of the IPv4 addresses of an interface. Kubernetes, k3s and Flannel take the first one
//! for the address of the node, so VIPs belong behind those of the host.
//!
//! The kernel lists addresses in the order in which they were added. A network manager that
//! configures an interface anew adds its address after kube-vip has restored the VIPs.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Whose an address is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressKind {
    /// A VIP of this instance.
    OurVip,
    /// A VIP of another instance. Two instances must not move their VIPs behind each other's.
    OtherVip,
    /// Any other address.
    Host,
}

/// An IPv4 address in the list of the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedAddress {
    /// Index of its interface.
    pub index: u32,
    /// The address.
    pub ip: Ipv4Addr,
    /// Its prefix length.
    pub prefix_len: u8,
    /// Its scope, as the kernel numbers it.
    pub scope: u8,
    /// It is not the first address of its subnet.
    pub is_secondary: bool,
    /// Whose it is.
    pub kind: AddressKind,
}

/// Returns our VIPs that are ahead of an address of the host, and would be behind it if they were
/// added again. `listed` and the result are in the order of the kernel.
#[must_use]
pub fn vips_ahead(listed: &[ListedAddress]) -> Vec<ListedAddress> {
    // The kernel sorts by scope first, so only addresses of one scope can change places.
    let mut last_of_host = BTreeMap::new();
    for (position, address) in listed.iter().enumerate() {
        // Secondary addresses always come last, and nothing takes a link-local one for the node's.
        if address.kind != AddressKind::Host || address.is_secondary || address.ip.is_link_local() {
            continue;
        }
        let list = (address.index, address.scope);
        // A further /32 is mostly the VIP of another program, which may come and go.
        if address.prefix_len < 32 || !last_of_host.contains_key(&list) {
            last_of_host.insert(list, position);
        }
    }
    let mut ahead = Vec::new();
    for (position, address) in listed.iter().enumerate() {
        let last = last_of_host.get(&(address.index, address.scope));
        if address.kind == AddressKind::OurVip && last.is_some_and(|last| position < *last) {
            ahead.push(*address);
        }
    }
    ahead
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;

    fn address(kind: AddressKind, number: u8, prefix_len: u8) -> ListedAddress {
        let ip = Ipv4Addr::new(192, 0, 2, number);
        ListedAddress { index: 2, ip, prefix_len, scope: 0, is_secondary: false, kind }
    }

    fn vip(number: u8) -> ListedAddress {
        address(AddressKind::OurVip, number, 32)
    }

    fn host(prefix_len: u8) -> ListedAddress {
        address(AddressKind::Host, 1, prefix_len)
    }

    #[test]
    fn vips_before_an_address_of_the_host_are_ahead() {
        assert_eq!(vips_ahead(&[vip(8), vip(7), host(24), vip(9)]), [vip(8), vip(7)]);
        assert_eq!(vips_ahead(&[vip(7), host(32)]), [vip(7)]);
        assert_eq!(vips_ahead(&[host(24), vip(7), host(16)]), [vip(7)]);
        assert_eq!(vips_ahead(&[host(24), vip(7)]), []);
    }

    #[test]
    fn no_vip_moves_for_an_address_that_it_cannot_or_need_not_pass() {
        for behind in [
            ListedAddress { is_secondary: true, ..host(24) },
            ListedAddress { index: 3, ..host(24) },
            ListedAddress { ip: Ipv4Addr::new(169, 254, 0, 1), ..host(16) },
            address(AddressKind::OtherVip, 8, 32),
        ] {
            assert_eq!(vips_ahead(&[vip(7), behind]), [], "{behind:?}");
        }
        assert_eq!(vips_ahead(&[ListedAddress { scope: 254, ..vip(7) }, host(24)]), []);
        assert_eq!(vips_ahead(&[host(24), vip(7), host(32)]), []);
    }

    proptest! {
        #[test]
        fn one_round_of_moves_is_enough(
            drawn in proptest::collection::vec(
                (
                    select(vec![AddressKind::OurVip, AddressKind::OtherVip, AddressKind::Host]),
                    select(vec![24_u8, 32]),
                    select(vec![0_u8, 253]),
                    any::<bool>(),
                ),
                0..10,
            )
        ) {
            let mut listed = Vec::new();
            for (number, (kind, prefix_len, scope, is_secondary)) in (1..).zip(drawn) {
                let is_secondary = is_secondary && kind == AddressKind::Host;
                let address = address(kind, number, prefix_len);
                listed.push(ListedAddress { scope, is_secondary, ..address });
            }
            let kernel_order = |it: &ListedAddress| (it.is_secondary, u8::MAX - it.scope);
            listed.sort_by_key(kernel_order);
            let moved = vips_ahead(&listed);
            listed.retain(|address| !moved.contains(address));
            listed.extend(moved);
            listed.sort_by_key(kernel_order);
            prop_assert_eq!(vips_ahead(&listed), []);
        }
    }
}
