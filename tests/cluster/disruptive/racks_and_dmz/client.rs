//! The client outside both racks and the DMZ, and what it sees during an edit.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tests::cluster::workspace::GREETING;
use tests::cluster::{LATER, SOON, wait};
use tests::lan::{Lan, netns_socket};
use tests::segment::address_log::AddressLog;
use tests::segment::echo_clients::EchoClients;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

const HOST: &str = "outside";
/// Between two requests to one address.
const REQUEST_PAUSE: Duration = Duration::from_millis(200);
/// Requests after an edit has taken effect, because another node may see it later.
const REQUESTS_AFTER_EDIT: usize = 5;
/// Connections to each address that stay open during an edit.
const OPEN_CONNECTIONS: usize = 2;

async fn fetch_page(lan: &Lan, address: IpAddr) -> Result<()> {
    let mut stream = netns_socket::connect(lan, HOST, SocketAddr::new(address, 80)).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut page = String::new();
    timeout(SOON, stream.read_to_string(&mut page)).await.context("no page")??;
    ensure!(page.contains(GREETING), "the answer is {page:?}");
    Ok(())
}

/// Waits until a pod answers at each of `addresses`.
pub(super) async fn reach(lan: &Lan, addresses: &[IpAddr]) -> Result<()> {
    for address in addresses {
        wait::answer(&format!("a page from {address}"), LATER, || async {
            // A connection that began before the node was prepared may never complete.
            timeout(Duration::from_secs(2), fetch_page(lan, *address)).await.context("no answer")?
        })
        .await?;
    }
    Ok(())
}

/// Fetches pages until shortly after the edit, and returns their number. No request may fail.
async fn fetch_pages(lan: &Lan, address: IpAddr, is_edited: &Cell<bool>) -> Result<usize> {
    let mut pages = 0;
    let mut pages_after_edit = 0;
    while pages_after_edit < REQUESTS_AFTER_EDIT {
        if is_edited.get() {
            pages_after_edit += 1;
        }
        fetch_page(lan, address).await.with_context(|| format!("{address} after {pages} pages"))?;
        pages += 1;
        sleep(REQUEST_PAUSE).await;
    }
    Ok(pages)
}

/// Runs `edit`, and checks that `addresses` answer every request, keep their connections, and stay on their nodes.
pub(super) async fn undisturbed(
    lan: &Lan,
    addresses: &[IpAddr],
    what: &str,
    edit: impl Future<Output = Result<()>>,
) -> Result<()> {
    let log = AddressLog::start(lan)?;
    let mut connections = EchoClients::default();
    connections.open(lan, HOST, addresses, OPEN_CONNECTIONS).await?;

    let is_edited = Cell::new(false);
    let requests =
        try_join_all(addresses.iter().map(|address| fetch_pages(lan, *address, &is_edited)));
    let editing = async {
        let result = edit.await;
        is_edited.set(true);
        result
    };
    let (pages, ()) =
        tokio::try_join!(requests, editing).with_context(|| format!("during {what}"))?;

    connections.ensure_kept(what).await?;
    // Retransmissions would hide a short gap from the client.
    for address in addresses {
        let removals = log.removals(*address);
        ensure!(removals.is_empty(), "{what} took {address} from its node: {removals:?}");
    }
    eprintln!("{what}: {addresses:?} have answered all of {pages:?} requests");
    Ok(())
}
