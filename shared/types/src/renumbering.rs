//! The command that gives a Service another address from its pool, for messages about a dead address.
//!
//! It has to be one patch: the cloud provider restores either address field from the other.

use crate::annotations::{LOADBALANCER_IPS, POOL};
use crate::kubernetes::Service;
use crate::pools::Pools;
use serde_json::{Map, Value, json};

/// How the sentence with the command begins.
const BEFORE_COMMAND: &str = ". For another address from the pool,";

/// Returns `message` and a sentence with the command, unless no field of `service` has an address.
/// The command also removes a request for a pool that the Service cannot have, as far as `pools` show that.
#[must_use]
pub fn with_command(message: &str, service: &Service, pools: Option<&Pools>) -> String {
    if service.loadbalancer_ips.is_none() && service.load_balancer_ip.is_none() {
        return message.to_owned();
    }
    let applied = service.options.applied;
    let is_in_manifest = applied.annotation
        || applied.same_annotation
        || applied.same_load_balancer_ip
        || (applied.load_balancer_ip && service.load_balancer_ip.is_some());
    let first_step = if is_in_manifest { " remove this one from the manifest, and" } else { "" };
    // Names of Services and namespaces are DNS labels, so a shell leaves them alone.
    format!(
        "{message}{BEFORE_COMMAND}{first_step} run: kubectl patch service {} -n {} -p '{}'",
        service.key.name,
        service.key.namespace,
        patch(service, pools)
    )
}

/// Returns `message` and `further` as one text. The command stays at the end, where it can be copied.
#[must_use]
pub fn with_further_problem(message: &str, further: &str) -> String {
    let (problem, command) =
        message.split_at(message.rfind(BEFORE_COMMAND).unwrap_or(message.len()));
    format!("{problem}. Also, {further}{command}")
}

/// Returns whether the command for `service` is another one after an edit of the pools.
pub(crate) fn command_differs(service: &Service, before: &Pools, after: &Pools) -> bool {
    let Some(options) = &service.options.allocation else { return false };
    let mut names = options.pool.iter().chain(options.metallb_pool.iter().map(|it| &it.value));
    names.any(|name| is_unavailable(before, name, service) != is_unavailable(after, name, service))
}

/// Returns the patch that removes every field by which `service` would get the same address again, or none.
fn patch(service: &Service, pools: Option<&Pools>) -> Value {
    let mut annotations = Map::from_iter([(LOADBALANCER_IPS.to_owned(), Value::Null)]);
    let mut spec = Map::from_iter([("loadBalancerIP".to_owned(), Value::Null)]);
    if let Some(options) = &service.options.allocation {
        annotations.extend(options.metallb_ips.iter().map(|it| (it.name.clone(), Value::Null)));
        let of_metallb = options.metallb_pool.iter().map(|it| (it.name.as_str(), &it.value));
        for (annotation, name) in options.pool.iter().map(|name| (POOL, name)).chain(of_metallb) {
            if pools.is_some_and(|pools| is_unavailable(pools, name, service)) {
                annotations.insert(annotation.to_owned(), Value::Null);
            }
        }
    }
    let listed = &service.options.external_ips;
    if service.allocation_record().is_some_and(|it| listed.iter().any(|vip| it.has(*vip))) {
        spec.insert("externalIPs".to_owned(), Value::Null);
    }
    json!({"metadata": {"annotations": annotations}, "spec": spec})
}

/// An invalid pool may be right again in a minute, so the request for it stays.
fn is_unavailable(pools: &Pools, name: &str, service: &Service) -> bool {
    match pools.named(name) {
        Some(Ok(pool)) => !pool.rules.admits(service),
        Some(Err(_)) => false,
        // A node may be unable to read the ConfigMap.
        None => !pools.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::{BEFORE_COMMAND, with_further_problem};

    #[test]
    fn command_stays_at_the_end_of_joined_messages() {
        let command = format!("{BEFORE_COMMAND} run: kubectl patch service web");
        let joined = format!("first. Also, second{command}");
        assert_eq!(with_further_problem(&format!("first{command}"), "second"), joined);
        assert_eq!(with_further_problem("first", &format!("second{command}")), joined);
        assert_eq!(with_further_problem("first", "second"), "first. Also, second");
    }
}
