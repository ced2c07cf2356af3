//! What a kernel may lack, and what follows from that. The log, `status` and `doctor` all use these words.

pub mod checks;

/// A part of nftables that some kernels do not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KernelFeature {
    /// What every fence needs.
    Fence,
    /// The egress hook, for the fence.
    EgressHook,
    /// What the fence needs without the egress hook.
    SenderRules,
    /// Rules that delete from a set: the fence of a process that restarts has them.
    SetDeletion,
    /// The egress hook, for the MAC addresses of DHCP leases.
    MacTranslation,
    /// What the port filter needs.
    PortFilter,
    /// Counters in the elements of a set, for the port filter.
    DropCounters,
    /// What keeps connections when their VIP moves.
    Duplication,
    /// What passes connections on for direct server return.
    Steering,
    /// What leads the port of a VIP to the load balancer.
    Redirects,
    /// The expression `fib`.
    RouteTypes,
    /// Named counters.
    Counters,
}

/// What follows if a feature is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consequence {
    /// Something else takes its place.
    Substitute(&'static str),
    /// Something works less well, or not at all.
    Cost(&'static str),
}

impl KernelFeature {
    /// Returns what is missing, with the first version of Linux that has it, or its modules.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fence => {
                "nftables for devices, with sets that rules update (module nf_tables, CONFIG_NF_TABLES_NETDEV)"
            }
            Self::EgressHook | Self::MacTranslation => "the egress hook of nftables (Linux 5.16)",
            Self::SenderRules => {
                "nftables for ARP and IPv6 (CONFIG_NF_TABLES_ARP, CONFIG_NF_TABLES_IPV6)"
            }
            Self::SetDeletion => "nftables rules that delete from a set (Linux 5.4)",
            Self::PortFilter => {
                "nftables with connection tracking (modules nf_tables, nft_ct, CONFIG_NF_TABLES_INET)"
            }
            Self::DropCounters => "counters in nftables sets (module nft_counter)",
            Self::Duplication => {
                "nftables rules that copy packets (modules nft_dup_ipv4, nft_dup_ipv6, nft_ct, nft_limit, nft_reject)"
            }
            Self::Steering => {
                "nftables rules that hash and forward packets (modules nft_hash, nft_fwd_netdev)"
            }
            Self::Redirects => "NAT in nftables (modules nft_nat, nft_chain_nat, nft_ct)",
            Self::RouteTypes => "the nftables expression fib (modules nft_fib_ipv4, nft_fib_ipv6)",
            Self::Counters => "named counters of nftables (modules nft_objref, nft_counter)",
        }
    }

    /// Returns what follows if it is missing.
    #[must_use]
    pub const fn consequence(self) -> Consequence {
        use Consequence::{Cost, Substitute};
        match self {
            Self::Fence | Self::SenderRules => Cost(
                "there is no fence: addresses expire three seconds after their last renewal, so they move when the process pauses or restarts",
            ),
            Self::EgressHook => Substitute("frames on lo keep the fence open"),
            Self::SetDeletion => Cost("addresses move to another node when kube-vip restarts"),
            Self::MacTranslation => {
                Cost("addresses from DHCP are announced with the MAC address of the node")
            }
            Self::PortFilter => Cost(
                "there is no port filter: all ports of this node are open at the addresses of Services, and only kube-proxy enforces source ranges",
            ),
            Self::DropCounters => Cost("the port filter does not count what it drops"),
            Self::Duplication => Cost("open connections end when their address moves"),
            Self::Steering => Cost("this node takes no part in direct server return"),
            Self::Redirects => Cost(
                "if a server on this host has the port of a load balancer, that server gets all connections",
            ),
            Self::RouteTypes => {
                Substitute("the rules of a load balancer follow its VIP a moment after a takeover")
            }
            Self::Counters => Cost(
                "a firewall that blocks a load balancer is not noticed, and idle pods with egress cost more CPU time",
            ),
        }
    }

    /// Returns a sentence about its absence, if that has a cost.
    #[must_use]
    pub fn cost_sentence(self) -> Option<String> {
        let Consequence::Cost(cost) = self.consequence() else { return None };
        Some(format!("the kernel lacks {}: {cost}", self.name()))
    }
}
