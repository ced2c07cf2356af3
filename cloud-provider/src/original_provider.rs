//! Takes over from an original kube-vip-cloud-provider that has lost its rights.
//!
//! Its manifest has a Deployment and, under the same names as manifests/cloud-provider.yaml, the ServiceAccount and its
//! ClusterRole. `kubectl apply` of ours replaces the rules and leaves the Deployment running. That provider goes on
//! renewing the Lease and fails each Service, because it needs rights that this one does without.

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use std::sync::Once;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Pause before the API server is asked again after an error.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Sets `original_lacks_rbac_tx` if the ServiceAccount may not update Services, as the original provider does.
pub(crate) async fn detect_missing_update_right(
    client: Client,
    original_lacks_rbac_tx: watch::Sender<bool>,
) {
    let reviews: Api<SelfSubjectAccessReview> = Api::all(client);
    let attributes = ResourceAttributes {
        resource: Some("services".to_owned()),
        verb: Some("update".to_owned()),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec {
        resource_attributes: Some(attributes),
        ..SelfSubjectAccessReviewSpec::default()
    };
    let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    loop {
        match reviews.create(&PostParams::default(), &review).await {
            Ok(answer) => {
                let is_allowed = answer.status.is_none_or(|status| status.allowed);
                original_lacks_rbac_tx.send_replace(!is_allowed);
                return;
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

/// Returns the function that says whether the Lease may be taken from its holder, for
/// [`LeaderElection::deposing`](shared::leader_election::LeaderElection::deposing). Logs what is left to do.
pub(crate) fn depose_predicate(
    original_lacks_rbac_rx: watch::Receiver<bool>,
) -> impl Fn(&str) -> bool + Send + Sync {
    let logged = Once::new();
    move |holder| {
        let may_depose = *original_lacks_rbac_rx.borrow() && is_original(holder);
        if may_depose {
            logged.call_once(|| {
                tracing::warn!(
                    holder,
                    "taking over from an original kube-vip-cloud-provider, which has no right to update Services any \
                     more; delete it: kubectl -n kube-system delete deployment kube-vip-cloud-provider"
                );
            });
        }
        may_depose
    }
}

/// Returns whether `holder` is an identity of the original provider, `HOST_UUID`. This one appends 16 digits.
fn is_original(holder: &str) -> bool {
    let Some((_, suffix)) = holder.rsplit_once('_') else { return false };
    let lengths = suffix.split('-').map(str::len);
    lengths.eq([8, 4, 4, 4, 12])
        && suffix.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use shared::cli::unique_name;
    use shared::clock::Clock;
    use shared::leader_election::LeaderElection;
    use shared::tasks::AbortOnDrop;
    use shared::testing::mock_client;
    use types::kubernetes::ObjectKey;
    use types::leader_election::LeaseSettings;

    const ORIGINAL: &str = "kube-vip-cloud-provider-5d4f_0e4a1f0c-9a55-4c5a-8d1e-2f6f4c1f9b10";

    #[test]
    fn original_provider_is_recognized_by_identity() {
        assert!(is_original(ORIGINAL));
        let others =
            [unique_name("host").as_str(), "host", "", "host_0e4a1f0c-9a55"].map(is_original);
        assert_eq!(others, [false; 4]);
    }

    /// Returns the holder of the Lease after the first write, if there is one within a second.
    async fn taken_by(may_update: bool) -> Option<Value> {
        let (client, mut server) = mock_client();
        let (original_lacks_rbac_tx, original_lacks_rbac_rx) = watch::channel(false);
        let answer = async {
            let request = server.next_request().await;
            assert_eq!(request.body["spec"]["resourceAttributes"]["verb"], "update");
            request.respond(201, &json!({"spec": {}, "status": {"allowed": may_update}}));
        };
        tokio::join!(detect_missing_update_right(client.clone(), original_lacks_rbac_tx), answer);
        let settings = LeaseSettings {
            identity: "ours".to_owned(),
            duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_millis(100),
        };
        let key = ObjectKey::new("kube-system", "kube-vip-cloud-controller");
        let (election, _leadership_rx) = LeaderElection::new(client, key, settings, Clock::start());
        let (_shutdown_tx, shutdown_rx) = watch::channel(false);
        let election =
            election.with_may_depose(depose_predicate(original_lacks_rbac_rx)).run(shutdown_rx);
        let _election = AbortOnDrop::spawn("election of the original", election);
        let spec = json!({"holderIdentity": ORIGINAL, "leaseDurationSeconds": 15});
        let lease = json!({"metadata": {"name": "x", "resourceVersion": "7"}, "spec": spec});
        let written = async {
            loop {
                let request = server.next_request().await;
                if request.method == "PUT" {
                    return request.body["spec"]["holderIdentity"].clone();
                }
                request.respond(200, &lease);
            }
        };
        tokio::time::timeout(Duration::from_secs(1), written).await.ok()
    }

    #[tokio::test]
    async fn original_provider_is_deposed_only_without_rights() {
        assert_eq!(taken_by(false).await, Some(json!("ours")));
        assert_eq!(taken_by(true).await, None);
    }
}
