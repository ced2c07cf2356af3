//! Isolation of tenants (`tenant_isolation`): the rules of [`types::tenants`], with what this node knows of the pools.

use crate::model::problems::NotAnnouncedReason;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{ObjectKey, Service};
use types::pools::Pools;
use types::tenants::{check_address, feature_refusal, forbidden_features};

/// What namespaces may have.
#[derive(Debug, Clone, Default)]
pub enum TenantRules {
    /// Anything: tenants are not isolated.
    #[default]
    Off,
    /// This ConfigMap was never read. Services keep the addresses in their status, and get nothing new.
    Unreadable(ObjectKey),
    /// The ConfigMap does not exist, so there are no pools to keep Services in. No feature is allowed.
    WithoutPools,
    /// What the ConfigMap says.
    WithPools(Arc<Pools>),
}

impl TenantRules {
    /// Returns whether tenants are isolated.
    pub const fn is_on(&self) -> bool {
        !matches!(self, Self::Off)
    }

    /// Checks the features that `service` asks for.
    pub fn check_features(&self, service: &Service) -> Result<(), NotAnnouncedReason> {
        let no_pools = Pools::default();
        let pools = match self {
            Self::Off => return Ok(()),
            Self::WithPools(pools) => pools,
            Self::Unreadable(_) | Self::WithoutPools => &no_pools,
        };
        match (forbidden_features(service, pools).next(), self) {
            (None, _) => Ok(()),
            (Some(_), Self::Unreadable(key)) => {
                Err(NotAnnouncedReason::PoolsUnreadable(key.clone()))
            }
            (Some(feature), _) => Err(NotAnnouncedReason::NotAllowed(feature_refusal(
                feature,
                &service.key.namespace,
            ))),
        }
    }

    /// Checks an address of `service`. One that `is_leased` comes from no pool, and must not be in that of others.
    pub fn check_address(
        &self,
        service: &Service,
        vip: Vip,
        is_leased: bool,
    ) -> Result<(), NotAnnouncedReason> {
        match self {
            Self::Unreadable(key) if !service.has_in_status(vip) => {
                Err(NotAnnouncedReason::PoolsUnreadable(key.clone()))
            }
            Self::WithPools(pools) if !is_leased || is_in_any_pool(vip, pools) => {
                check_address(service, vip, pools).map_err(NotAnnouncedReason::NotAllowed)
            }
            _ => Ok(()),
        }
    }
}

/// Includes invalid named pools: their addresses are nobody else's either.
fn is_in_any_pool(vip: Vip, pools: &Pools) -> bool {
    pools.named_covering(vip).is_some() || pools.containing(vip).next().is_some()
}
