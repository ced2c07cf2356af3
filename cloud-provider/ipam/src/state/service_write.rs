//! A planned write of a Service: the changes, and the resourceVersion that they were decided for.

use crate::state::request::{allocated_for, allocated_from, has_metallb_annotation, metallb_ips};
use serde::{Deserialize, Serialize};
use types::address::AddressRequest;
use types::annotations::{CLEANUP_FINALIZER, IMPLEMENTATION};
use types::kubernetes::{ResourceVersion, Service};
use types::undone_writes::WrittenFields;

/// A change of one field.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Edit<T> {
    /// Leave the field unchanged.
    #[default]
    Keep,
    /// Set the field to this value.
    Set(T),
    /// Remove the field.
    Remove,
}

impl<T> Edit<T> {
    fn is_keep(&self) -> bool {
        matches!(self, Self::Keep)
    }

    /// Returns `Remove` if the field is `present`, else `Keep`.
    fn remove_if(present: bool) -> Self {
        if present { Self::Remove } else { Self::Keep }
    }
}

/// All changes of one Service, written in a single request.
///
/// They are valid for `version` only. The request must make the API server reject them for any other version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceWrite {
    /// UID of the Service.
    pub uid: String,
    /// The resourceVersion that the changes were decided for.
    pub version: ResourceVersion,
    /// The annotation [`types::annotations::LOADBALANCER_IPS`]; never set to an empty list.
    pub annotation: Edit<String>,
    /// `spec.loadBalancerIP`.
    pub load_balancer_ip: Edit<String>,
    /// The annotation [`types::annotations::SERVICE_INTERFACE`].
    pub interface: Edit<String>,
    /// The label [`types::annotations::IMPLEMENTATION_LABEL`].
    pub label: Edit<String>,
    /// The annotation [`types::annotations::FENCE`].
    #[serde(default)]
    pub fence: Edit<String>,
    /// The annotation [`types::annotations::ALLOCATED_FROM`].
    #[serde(default)]
    pub allocated_from: Edit<String>,
    /// The annotation [`types::annotations::ALLOCATED_FOR`].
    #[serde(default)]
    pub allocated_for: Edit<String>,
    /// The annotation [`types::annotations::ALLOCATION`].
    #[serde(default)]
    pub record: Edit<String>,
    /// The annotation [`types::annotations::REFUSED_ADDRESSES`].
    #[serde(default)]
    pub refused_addresses: Edit<String>,
    /// The annotation [`types::annotations::ANNOUNCED_BY_POOL`].
    #[serde(default)]
    pub pool_mark: Edit<String>,
    /// The complete new list of finalizers; `None`: unchanged.
    pub finalizers: Option<Vec<String>>,
    /// The ConfigMap key of the pool that addresses were taken from, for the Event; it is not written to the Service.
    /// `None`: all addresses were requested by the user, or there are none.
    #[serde(default)]
    pub pool: Option<String>,
    /// The Warning for the user, if addresses that nobody asks for are replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement_warning: Option<String>,
}

impl ServiceWrite {
    /// Returns a write without changes.
    pub(crate) fn unchanged(service: &Service) -> Self {
        Self {
            uid: service.uid.clone(),
            version: service.version.clone(),
            annotation: Edit::Keep,
            load_balancer_ip: Edit::Keep,
            interface: Edit::Keep,
            label: Edit::Keep,
            fence: Edit::Keep,
            allocated_from: Edit::Keep,
            allocated_for: Edit::Keep,
            record: Edit::Keep,
            refused_addresses: Edit::Keep,
            pool_mark: Edit::Keep,
            finalizers: None,
            pool: None,
            replacement_warning: None,
        }
    }

    /// Removes the fence annotation.
    pub(crate) fn remove_fence(service: &Service) -> Self {
        Self { fence: Edit::remove_if(service.has_fence), ..Self::unchanged(service) }
    }

    /// Adds the label and the finalizer of a managed Service if they are missing, and removes the fence annotation.
    pub(crate) fn adopt(service: &Service) -> Self {
        let mut write = Self::remove_fence(service);
        if !service.is_managed && !service.options.applied.label {
            write.label = Edit::Set(IMPLEMENTATION.to_owned());
        }
        if !has_finalizer(service) {
            let added = std::iter::once(CLEANUP_FINALIZER.to_owned());
            write.finalizers = Some(service.finalizers.iter().cloned().chain(added).collect());
        }
        write
    }

    /// Sets `spec.loadBalancerIP` to the first of `addresses`, unless the manifest of `service` has that field, or the field
    /// would keep the Service from going back to MetalLB.
    pub(crate) fn copy_to_load_balancer_ip(
        &mut self,
        service: &Service,
        addresses: &[AddressRequest],
    ) {
        let Some(first) = addresses.first() else { return };
        if service.options.applied.load_balancer_ip {
            return;
        }
        let is_adopted =
            !service.is_managed && first.vip().is_some_and(|vip| service.has_in_status(vip));
        let may_go_back = is_adopted || has_metallb_annotation(service);
        // MetalLB refuses the field beside its own annotation, and on a Service with two families.
        if metallb_ips(service).is_some() || (may_go_back && service.families.len() > 1) {
            self.load_balancer_ip = Edit::remove_if(service.load_balancer_ip.is_some());
        } else {
            self.load_balancer_ip = Edit::Set(first.to_string());
        }
    }

    /// Removes the finalizer, so that `service` can be deleted.
    pub(crate) fn remove_finalizer(service: &Service) -> Self {
        let mut write = Self::unchanged(service);
        if has_finalizer(service) {
            let others =
                service.finalizers.iter().filter(|finalizer| *finalizer != CLEANUP_FINALIZER);
            write.finalizers = Some(others.cloned().collect());
        }
        write
    }

    /// Returns the fencing update: it gives `service` a new resourceVersion and changes only the fence annotation.
    pub(crate) fn fence(service: &Service) -> Self {
        Self { fence: Edit::Set(service.version.0.clone()), ..Self::unchanged(service) }
    }

    /// Removes the annotations that say how the addresses of `service` were chosen.
    pub(crate) fn remove_allocation_annotations(service: &Service) -> Self {
        Self {
            allocated_from: Edit::remove_if(allocated_from(service).is_some()),
            allocated_for: Edit::remove_if(allocated_for(service).is_some()),
            record: Edit::remove_if(service.options.allocation_record.is_some()),
            ..Self::remove_fence(service)
        }
    }

    /// Removes the addresses of `service`, and all that is noted about them.
    pub(crate) fn remove_addresses(service: &Service) -> Self {
        Self {
            annotation: Edit::remove_if(service.loadbalancer_ips.is_some()),
            load_balancer_ip: Edit::remove_if(service.load_balancer_ip.is_some()),
            ..Self::remove_allocation_annotations(service)
        }
    }

    /// Removes everything that a load balancer controller has added to `service`. A `spec.loadBalancerIP` set by the
    /// user stays.
    pub(crate) fn clean_up(service: &Service) -> Self {
        Self {
            annotation: Edit::remove_if(service.loadbalancer_ips.is_some()),
            load_balancer_ip: Edit::remove_if(mirrors_annotation(service)),
            label: Edit::remove_if(service.is_managed && !service.options.applied.label),
            refused_addresses: Edit::remove_if(service.refused_addresses().is_some()),
            pool_mark: Edit::remove_if(service.pool_mark().is_some()),
            finalizers: Self::remove_finalizer(service).finalizers,
            ..Self::remove_allocation_annotations(service)
        }
    }

    /// Returns the fields and values by which a repeat of this write is recognised.
    #[must_use]
    pub fn written_fields(&self) -> WrittenFields {
        let mut fields = WrittenFields::default();
        // A Service that was created again under the same name has undone nothing.
        fields.insert("uid", &self.uid);
        let edits = [
            ("annotation", &self.annotation),
            ("loadBalancerIP", &self.load_balancer_ip),
            ("interface", &self.interface),
            ("label", &self.label),
            ("allocatedFrom", &self.allocated_from),
            ("allocatedFor", &self.allocated_for),
            ("record", &self.record),
            ("refusedAddresses", &self.refused_addresses),
            ("poolMark", &self.pool_mark),
        ];
        for (name, edit) in edits {
            if !edit.is_keep() {
                fields.insert(name, edit);
            }
        }
        if let Some(finalizers) = &self.finalizers {
            fields.insert("finalizer", finalizers.iter().any(|name| name == CLEANUP_FINALIZER));
        }
        // The value of a fence is new each time, and would hide every repeat.
        if !self.fence.is_keep() {
            fields.insert("fence", true);
        }
        fields
    }

    /// Returns whether it changes the addresses, or is the fencing update before such a write.
    pub(crate) fn changes_addresses(&self) -> bool {
        !self.annotation.is_keep() || matches!(self.fence, Edit::Set(_))
    }

    /// Returns `spec.loadBalancerIP` of `service` after this write.
    pub(crate) fn resulting_spec<'a>(&'a self, service: &'a Service) -> Option<&'a str> {
        match &self.load_balancer_ip {
            Edit::Keep => service.load_balancer_ip.as_deref(),
            Edit::Set(text) => Some(text),
            Edit::Remove => None,
        }
    }

    /// Returns whether there are any changes.
    pub(crate) fn is_needed(&self) -> bool {
        let texts = [
            &self.annotation,
            &self.load_balancer_ip,
            &self.interface,
            &self.label,
            &self.fence,
            &self.allocated_from,
            &self.allocated_for,
            &self.record,
            &self.refused_addresses,
            &self.pool_mark,
        ];
        !texts.iter().all(|text| text.is_keep()) || self.finalizers.is_some()
    }
}

/// Returns whether `service` has the load balancer finalizer.
pub(crate) fn has_finalizer(service: &Service) -> bool {
    service.finalizers.iter().any(|finalizer| finalizer == CLEANUP_FINALIZER)
}

/// Returns whether a load balancer controller has managed `service`. The label alone does not prove it:
/// `implementation` is a common key.
pub(crate) fn has_provider_marks(service: &Service) -> bool {
    has_finalizer(service) || (service.is_managed && service.loadbalancer_ips.is_some())
}

/// Returns whether `spec.loadBalancerIP` is one of the addresses in the annotation.
fn mirrors_annotation(service: &Service) -> bool {
    let (Some(annotation), Some(spec)) = (&service.loadbalancer_ips, &service.load_balancer_ip)
    else {
        return false;
    };
    let spec = spec.parse::<types::address::AddressRequest>().ok();
    spec.is_some() && annotation.split(',').any(|element| element.trim().parse().ok() == spec)
}
