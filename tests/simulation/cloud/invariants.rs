//! What has to be true in every run with a cloud.

use super::double::Double;
use super::metal_double::Block;
use super::{CLUSTER_TAG, CONTROL_PLANE, NODES, World};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

/// Time before the end of the quiet phase in which nothing may be written to the API.
const WITHOUT_WRITES: Duration = Duration::from_secs(100);

impl World {
    /// Checks what is true at every moment.
    pub(super) fn check_always(&self) -> Result<(), String> {
        if self.api.blocks.len() - self.api.tagged(CLUSTER_TAG).count() != 2 {
            return Err(
                "a reservation of the control plane or of another cluster was deleted".to_owned()
            );
        }
        let mut addresses = BTreeSet::new();
        for address in self.services.cloud_addresses() {
            if !addresses.insert(address) {
                return Err(format!("two Services have {address}"));
            }
            if self.api.blocks.iter().all(|block| block.address != address) {
                return Err(format!("a Service has {address}, which is not reserved"));
            }
        }
        // Without the finalizer, a new leader cannot know that a request is on its way; the audit removes the second one.
        let mut tags = BTreeSet::new();
        match self
            .api
            .tagged(CLUSTER_TAG)
            .find(|block| !self.is_bypassed(block) && !tags.insert(&block.tags))
        {
            Some(second) => {
                Err(format!("{} is a second reservation for one Service", second.address))
            }
            None => Ok(()),
        }
    }

    /// Checks what is true after the quiet phase.
    pub(super) fn check_settled(&self) -> Result<(), String> {
        if let Some((key, _)) =
            self.services.load_balancers().find(|(_, address)| address.is_none())
        {
            return Err(format!("{key} has no address"));
        }
        if let Some(service) = self.services.by_key.values().find(|service| service.deleting) {
            return Err(format!("{} is still being deleted", service.key));
        }
        let [control_plane, services] = self.owners;
        let owned = self
            .services
            .cloud_addresses()
            .map(|address| (address, services))
            .chain([(CONTROL_PLANE, control_plane)]);
        for (address, owner) in owned {
            let (device, name) = (self.api.server_of(address), NODES.get(owner).copied());
            if device.as_deref() != name || self.process_on(owner).is_none() {
                return Err(format!("{address} is on {device:?}, and its owner is {name:?}"));
            }
        }
        if self.last_write_at + WITHOUT_WRITES > self.now {
            return Err(format!("the API is still written to, last at {:?}", self.last_write_at));
        }
        self.check_no_leak()
    }

    /// Checks what is true after all Services were deleted.
    pub(super) fn check_given_back(&self) -> Result<(), String> {
        match self.services.by_key.keys().next() {
            Some(key) => Err(format!("{key} cannot be deleted")),
            None => self.check_no_leak(),
        }
    }

    /// Returns whether a user has bypassed the finalizer of the Service for which `block` was reserved.
    fn is_bypassed(&self, block: &Block) -> bool {
        self.bypassed.iter().any(|key| block.details.ends_with(&format!(" {key}")))
    }

    /// A reservation without a Service may exist only after a user has bypassed its finalizer, and only if the provider reports it
    /// and is not told to free it. It must not be the second one of a Service.
    fn check_no_leak(&self) -> Result<(), String> {
        let used: BTreeSet<Ipv4Addr> = self.services.cloud_addresses().collect();
        let (in_use, leaked): (Vec<_>, Vec<_>) =
            self.api.tagged(CLUSTER_TAG).partition(|block| used.contains(&block.address));
        let reported = self
            .provider
            .as_ref()
            .map(|provider| provider.reservations.total_and_unused_counts().1);
        let may_be_left = |block: &&Block| {
            !self.free_unused
                && self.is_bypassed(block)
                && in_use.iter().all(|other| other.tags != block.tags)
        };
        if reported == Some(leaked.len()) && leaked.iter().all(may_be_left) {
            return Ok(());
        }
        Err(format!(
            "reservations without a Service: {leaked:?}; the provider reports {reported:?}"
        ))
    }
}
