//! Faults of the test cluster, and the state of rest that each of them begins in.

use super::service::{BACKEND_PORT, reported};
use super::{Cluster, LATER, wait};
use crate::e2e_hosts::{NODES, StoppedApiServer, is_on_segment};
use crate::lan::faults::Fault;
use crate::segment::curl;
use anyhow::Result;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, ListParams};

impl Cluster {
    /// Waits until the current pods of both programs are ready, kube-proxy has caught up on every node, the client gets the page of
    /// every Service with a test backend, and the announcers agree on the owners.
    ///
    /// # Errors
    /// It is not so in time.
    pub async fn settled(&self) -> Result<()> {
        self.await_cloud_provider().await?;
        self.await_announcers().await?;
        self.await_proxies().await?;
        wait::answer("a page from every Service", LATER, || self.fetch_pages()).await?;
        self.bed.settled().await
    }

    /// Pulls the cable of `node` until the result is dropped.
    ///
    /// # Errors
    /// The cluster does not settle, or there is no such node.
    pub async fn cut(&self, node: &str) -> Result<Fault> {
        self.settled().await?;
        self.bed.cut(node).await
    }

    /// Kills the API server. It is started again when the result is dropped.
    ///
    /// # Errors
    /// The cluster does not settle, or the API server does not end.
    pub async fn stop_api_server(&self) -> Result<StoppedApiServer> {
        self.settled().await?;
        self.bed.stop_api_server(NODES[0]).await
    }

    /// Deletes the announcer's pod on `node`, and waits until it is gone; another one follows it.
    ///
    /// # Errors
    /// There is none, or it stays.
    pub async fn delete_announcer(&self, node: &str) -> Result<()> {
        let pod = self.announcer_pod(node).await?;
        self.delete_pod(&pod).await
    }

    /// Deletes a pod in kube-system and waits until it is gone.
    ///
    /// # Errors
    /// The cluster does not settle, or the pod stays.
    pub async fn delete_pod(&self, pod: &Pod) -> Result<()> {
        self.settled().await?;
        let name = pod.name_any();
        self.pods().delete(&name, &DeleteParams::default()).await?;
        let gone = |now: Option<&Pod>| now.is_none_or(|now| now.uid() != pod.uid()).then_some(());
        wait::object(self.pods(), &name, &format!("the end of the pod {name}"), LATER, gone).await
    }

    async fn fetch_pages(&self) -> Result<()> {
        let services: Api<Service> = Api::all(self.client.clone());
        for service in services.list(&ListParams::default()).await? {
            let Some(port) = web_port(&service) else { continue };
            if !self.has_endpoints(&service).await? {
                continue;
            }
            for address in reported(&service).into_iter().filter(|address| is_on_segment(*address))
            {
                curl(&self.bed, address, port).await?;
            }
        }
        Ok(())
    }

    async fn has_endpoints(&self, service: &Service) -> Result<bool> {
        let namespace = service.namespace().unwrap_or_default();
        let slices: Api<EndpointSlice> = Api::namespaced(self.client.clone(), &namespace);
        let label = format!("kubernetes.io/service-name={}", service.name_any());
        let slices = slices.list(&ListParams::default().labels(&label)).await?;
        Ok(slices.iter().any(|slice| !slice.endpoints.is_empty()))
    }
}

/// The port of `service` that leads to the page of a test backend.
fn web_port(service: &Service) -> Option<u16> {
    let target = Some(IntOrString::Int(BACKEND_PORT.into()));
    let ports = service.spec.as_ref()?.ports.as_ref()?;
    ports.iter().find(|port| port.target_port == target)?.port.try_into().ok()
}
