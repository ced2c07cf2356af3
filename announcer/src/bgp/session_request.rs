//! Of two processes of kube-vip on a node, the one with the control-plane address gets the session with a router: the cluster
//! needs that route. It asks by connecting to an abstract Unix socket (unix(7)), on which the other listens while it has the session.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

/// Time for which the other process is awaited.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

fn socket_name(source: IpAddr, router: SocketAddr) -> String {
    format!("\0kube-vip-bgp/{source}/{router}")
}

/// Returns whether the other end is root or our own user. Anybody can use such a name.
fn is_trusted(stream: &UnixStream) -> bool {
    stream
        .peer_cred()
        .is_ok_and(|other| [0, nix::unistd::geteuid().as_raw()].contains(&other.uid()))
}

/// Asks for the session, and waits until the other process has read that. Returns whether there is one.
pub(super) async fn send(source: IpAddr, router: SocketAddr) -> bool {
    let Some(stream) =
        UnixStream::connect(socket_name(source, router)).await.ok().filter(is_trusted)
    else {
        return false;
    };
    let _ = timeout(ANSWER_TIMEOUT, stream.readable()).await;
    true
}

/// The requests for one session. The default gets none.
#[derive(Debug, Default)]
pub(super) struct SessionRequests(Option<UnixListener>);

impl SessionRequests {
    pub(super) fn listen(source: IpAddr, router: SocketAddr) -> Self {
        Self(UnixListener::bind(socket_name(source, router)).ok())
    }

    /// Waits for a request. Cancellation safe.
    pub(super) async fn next(&self) {
        while let Some(listener) = &self.0
            && let Ok((stream, _)) = listener.accept().await
        {
            if is_trusted(&stream) {
                return;
            }
        }
        std::future::pending().await
    }
}
