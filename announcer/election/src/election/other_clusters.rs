//! Tells the nodes of other clusters on the segment from those of this one (E24).
//!
//! Their hellos make them members, too. But a node of this cluster may answer for any address of a Service,
//! because of ipvs, and a node of another cluster answers only for an address that is in use there.

use crate::election::HelloElection;
use crate::election::members::Member;
use crate::model::hello::Hello;
use types::address::MacAddress;

/// Limit of the hardware addresses of nodes that have a name of ours in another cluster.
const MAX_NAMESAKES: usize = 1_024;

impl HelloElection {
    /// Returns whether the host at `mac` runs kube-vip, and is no node of this cluster.
    pub(super) fn is_in_other_cluster(&self, mac: MacAddress) -> bool {
        // Without the API, a process knows neither the Nodes nor the identity of its cluster.
        if self.desired.candidate_groups.services.is_none()
            || self.desired.node_names.is_empty()
            || self.node_macs.is_node(mac)
        {
            return false;
        }
        let mut members = self.members.all().filter(|member| member.macs.contains(&mac)).peekable();
        if members.peek().is_none() {
            return self.namesakes.contains(&mac);
        }
        members.all(|member| {
            !self.is_of_this_cluster(member.candidate_groups) && !self.runs_on_own_node(member)
        })
    }

    /// Returns whether `member` is on a Node of this cluster, as another instance or a process that starts is.
    fn runs_on_own_node(&self, member: &Member) -> bool {
        let is_the_real_node = |other: &Member| {
            other.sender.node == member.sender.node
                && other.macs.is_disjoint(&member.macs)
                && self.is_of_this_cluster(other.candidate_groups)
        };
        // Names such as `node1` repeat among clusters.
        self.desired.node_names.contains(&member.sender.node)
            && !self.members.all().any(is_the_real_node)
    }

    /// Takes note of the sender of a hello that does not become a member, because it has a name of ours.
    pub(super) fn note_namesake(&mut self, hello: &Hello, mac: MacAddress) {
        if self.is_of_this_cluster(hello.candidate_groups) || self.interface.is_own_mac(mac) {
            return;
        }
        let room = MAX_NAMESAKES.saturating_sub(self.namesakes.len());
        self.namesakes.extend(hello.macs.iter().copied().chain([mac]).take(room));
    }
}
