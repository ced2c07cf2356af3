//! FORMAT: the parts of the messages of conditions that the programs parse.
//!
//! None may change: Services keep the conditions of any release, and the last release reads those of this version
//! during an upgrade. Add none either: a new decision depends on a [`crate::reason::Reason`], never on a sentence.

/// Beginning of what a node says of a Service without an address if it knows no more than that.
pub const NO_ADDRESS_PREFIX: &str = "it has no address: ";

/// Beginning of the messages of the cloud provider. Managed fields do not tell the programs apart.
pub(crate) const PROVIDER_PREFIX: &str = "cloud provider: ";

/// What stands before an address that belongs to another host.
pub(crate) const OCCUPIED_PREFIX: &str = "another host answers for ";

/// A condition whose message ends with `: ` and the addresses that another Service had first, separated by commas.
pub const SHARED_ADDRESS: &str = "kube-vip.io/SharedAddress";

/// A condition whose message ends with `: ` and the DNS name whose group the Service has.
pub const DNS_GROUP: &str = "kube-vip.io/DNSGroup";

/// A condition whose message ends with `: ` and pairs `NODE=ADDRESS`, separated by commas.
pub const USED_AS_NODE_ADDRESS: &str = "kube-vip.io/UsedAsNodeAddress";

/// A condition whose message ends with `: `, the name of a pool, `=`, and addresses separated by commas.
pub const POOL: &str = "kube-vip.io/Pool";

/// A condition whose message ends with `: ` and the addresses that the control plane's election moves, separated by commas.
pub const ON_CONTROL_PLANE: &str = "kube-vip.io/ControlPlaneAddress";

/// A condition whose message ends with `: `, the name of a pool, `=`, and ports separated by commas.
pub const NODE_ADDRESSES: &str = "kube-vip.io/NodeAddresses";

/// A condition whose message ends with `: ` and addresses that are in no pool, separated by commas.
pub const OUTSIDE_POOLS: &str = "kube-vip.io/OutsidePools";
