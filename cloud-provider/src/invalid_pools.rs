//! Reports invalid address pools in the log, and by Events on the ConfigMap.

use ipam::state::IpamState;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use shared::events::{EventRecorder, EventRequest, Severity, Subject};
use shared::object_metadata::read_metadata;
use shared::tasks::AbortOnDrop;
use types::kubernetes::ObjectKey;
use types::log_once::LogOnce;
use types::pools::ParsePoolsError;

/// Most Events for one version of the ConfigMap, so that the queue keeps room for those of Services.
const MAX_EVENTS: usize = 100;

/// Reports the errors of pools when there is a new one.
pub(crate) struct InvalidPoolReporter {
    client: Client,
    recorder: EventRecorder,
    logged: LogOnce<String>,
    task: Option<AbortOnDrop<()>>,
}

impl InvalidPoolReporter {
    pub(crate) fn new(client: Client, recorder: EventRecorder) -> Self {
        Self { client, recorder, logged: LogOnce::new(), task: None }
    }

    /// Called after each change of the ConfigMap.
    pub(crate) fn update(&mut self, ipam: &IpamState) {
        let Some(config_map) = ipam.config_map() else { return };
        let mut has_new_error = false;
        for error in self.logged.update(ipam.pool_faults().map(ToString::to_string)) {
            tracing::error!(%config_map, %error, "invalid address pool: correct it in the ConfigMap; other pools go on working");
            has_new_error = true;
        }
        if !has_new_error {
            return;
        }
        // Known errors are included, because the task that is replaced may not have recorded them yet.
        let errors = ipam.pool_faults().take(MAX_EVENTS).cloned().collect();
        let task =
            record_events(self.client.clone(), self.recorder.clone(), config_map.clone(), errors);
        drop(self.task.replace(AbortOnDrop::spawn("Events of the ConfigMap", task)));
    }
}

async fn record_events(
    client: Client,
    recorder: EventRecorder,
    key: ObjectKey,
    errors: Vec<ParsePoolsError>,
) {
    let config_maps: Api<ConfigMap> = Api::namespaced(client, &key.namespace);
    // `kubectl describe` finds Events by the UID. Without one, `kubectl get events` still lists them.
    let metadata = read_metadata(&config_maps, &key.name).await;
    let uid = metadata.and_then(|metadata| metadata.uid).unwrap_or_default();
    for error in errors {
        let topic = error.key().to_owned();
        recorder.record(EventRequest {
            subject: Subject::ConfigMap { key: key.clone(), uid: uid.clone(), topic },
            severity: Severity::Warning,
            reason: "InvalidPool".to_owned(),
            message: error.to_string(),
        });
    }
}
