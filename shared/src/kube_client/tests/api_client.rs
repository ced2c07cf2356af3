mod admin_fallback;
mod certificates;
mod credential_files;
mod handshake;
mod local_server;
mod server_order;

use crate::kube_client::credentials::RefreshIntervals;
use crate::kube_client::*;
use crate::testing::{FakeHttpServer, ReceivedRequest, kubeconfig};
use hyper::Request;
use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};

/// Temporary directory, removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new() -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("kube-vip-api-client-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn write(&self, name: &str, text: &str) {
        // Programs that renew a kubeconfig replace it by renaming.
        fs::write(self.path("new"), text).unwrap();
        fs::rename(self.path("new"), self.path(name)).unwrap();
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }

    /// Options of a static pod on a kubeadm node.
    fn kubeadm(&self) -> KubeClientOptions {
        KubeClientOptions {
            defaults: vec![self.path("admin.conf")],
            ..KubeClientOptions::default()
        }
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn testdata(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)
}

const AN_HOUR: Duration = Duration::from_secs(3600);

/// Checks files on each request, never retries rejected credentials, and waits for slow ones.
const ALWAYS_REFRESH: RefreshIntervals = RefreshIntervals {
    check_files: Duration::ZERO,
    retry_rejected: AN_HOUR,
    load_timeout: AN_HOUR,
};

fn connection_with(options: KubeClientOptions, intervals: RefreshIntervals) -> KubeConnection {
    let credentials =
        CredentialStore::with_intervals(options, ClusterEnvironment::default(), intervals);
    build_connection(&Arc::new(credentials), &ApiRequestMetrics::default())
}

/// Sends a request and returns the error message if it fails.
async fn get_version(client: &kube::Client) -> Result<(), String> {
    let request = Request::get("/version").body(Vec::new()).unwrap();
    client.request_text(request).await.map(drop).map_err(|error| explain(&error))
}

async fn server() -> FakeHttpServer {
    FakeHttpServer::start(|_| Some(200)).await
}

fn url(server: &FakeHttpServer) -> String {
    format!("http://{}", server.address)
}

/// Tokens of the requests received since the last call.
fn tokens(server: &mut FakeHttpServer) -> Vec<String> {
    server.take_requests().into_iter().map(|request: ReceivedRequest| request.token).collect()
}
