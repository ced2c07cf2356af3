//! Makes one request to a router, bounded in time and size.

use announcer_core::port_mapping::igd::{Call, MAX_DOCUMENT_LEN, Url};
use announcer_core::port_mapping::plan::CLIENT_PORTS;
use announcer_core::port_mapping::{
    Link, Reply, Request, SERVER_PORT, is_pcp_or_nat_pmp_answer, ssdp,
};
use anyhow::{Context, Result, anyhow, bail};
use futures::TryStreamExt;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rtnetlink::packet_route::neighbour::{NeighbourAddress, NeighbourAttribute};
use shared::tasks::AbortOnDrop;
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;
use tokio::net::{TcpSocket, UdpSocket};
use tokio::time::timeout;
use types::address::Family;

/// Limit of any request, from the connection to the last byte.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Time to wait after each transmission of a datagram (RFC 6886 section 3.1).
const DATAGRAM_TIMEOUTS: [Duration; 3] =
    [Duration::from_millis(250), Duration::from_millis(500), Duration::from_secs(1)];
const MAX_DATAGRAM_LEN: usize = 2048;
/// Routers may hide IGD 2 from clients that do not name UPnP 1.1.
const USER_AGENT: &str = concat!("Linux UPnP/1.1 kube-vip/", env!("CARGO_PKG_VERSION"));

/// Makes the requests on one link.
#[derive(Debug, Clone)]
pub(super) struct Exchange {
    family: Family,
    pub(super) interface_index: u32,
    pub(super) link: Link,
    /// Source ports take turns, so that late packets of a request do not reach the next one.
    port_offset: usize,
}

impl Exchange {
    pub(super) fn new(family: Family) -> Self {
        Self { family, interface_index: 0, link: Link::default(), port_offset: 0 }
    }

    pub(super) fn start(&mut self, request: Request) -> impl Future<Output = Reply> + use<> {
        self.port_offset = (self.port_offset + 1) % CLIENT_PORTS.len();
        let exchange = self.clone();
        async move {
            let result = timeout(REQUEST_TIMEOUT, exchange.perform_request(&request)).await;
            result.unwrap_or_else(|late| Err(late.into())).unwrap_or_else(|error| {
                tracing::debug!(?request, error = format!("{error:#}"), "no answer from router");
                Reply::None
            })
        }
    }

    async fn perform_request(&self, request: &Request) -> Result<Reply> {
        Ok(match request {
            Request::Datagram { source, server, payload } => {
                Reply::Data(self.exchange_datagram(*source, *server, payload).await?)
            }
            Request::Search => Reply::Devices(self.search_ssdp_devices().await?),
            Request::Http { source, url, call } => {
                Reply::Data(self.send_http_request(*source, url, call.as_ref()).await?)
            }
            Request::Neighbor(ip) => Reply::Data(self.neighbor_mac(*ip).await?),
        })
    }

    /// Opens a socket on the VIP `source`, else on the interface. The former fails on a node that does not have the VIP.
    fn open_socket(&self, kind: Type, source: Option<IpAddr>) -> Result<Socket> {
        let domain = if self.family == Family::V4 { Domain::IPV4 } else { Domain::IPV6 };
        let socket = Socket::new(domain, kind.nonblocking(), None)?;
        let Some(vip) = source else {
            // SO_BINDTOIFINDEX is the same for both families.
            socket.bind_device_by_index_v4(NonZeroU32::new(self.interface_index))?;
            return Ok(socket);
        };
        socket.set_reuse_address(kind == Type::STREAM)?;
        // Any other port works, too, unless the port filter is on.
        for port in CLIENT_PORTS.cycle().skip(self.port_offset).take(CLIENT_PORTS.len()).chain([0])
        {
            match socket.bind(&SocketAddr::new(vip, port).into()) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return bound.map(|()| socket).context("cannot bind to the VIP"),
            }
        }
        bail!("no free port on the VIP")
    }

    /// Adds the interface, which link-local addresses need.
    const fn with_scope_id(&self, mut address: SocketAddr) -> SocketAddr {
        if let SocketAddr::V6(address) = &mut address {
            address.set_scope_id(self.interface_index);
        }
        address
    }

    async fn exchange_datagram(
        &self,
        source: IpAddr,
        server: IpAddr,
        payload: &[u8],
    ) -> Result<Vec<u8>> {
        let socket = UdpSocket::from_std(self.open_socket(Type::DGRAM, Some(source))?.into())?;
        // A connected socket hears the router only, and its "port unreachable".
        socket.connect(self.with_scope_id((server, SERVER_PORT).into())).await?;
        for limit in DATAGRAM_TIMEOUTS {
            socket.send(payload).await?;
            if let Ok(answer) = timeout(limit, receive_answer(&socket, payload)).await {
                return Ok(answer?);
            }
        }
        bail!("timed out")
    }

    /// Searches from the address of the node. Answers to a multicast belong to no known connection, and kube-proxy in IPVS
    /// mode rejects such packets to a VIP.
    async fn search_ssdp_devices(&self) -> Result<Vec<ssdp::Device>> {
        let socket = UdpSocket::from_std(self.open_socket(Type::DGRAM, None)?.into())?;
        for message in ssdp::search_requests(self.family) {
            socket
                .send_to(
                    message.as_bytes(),
                    self.with_scope_id(ssdp::multicast_address(self.family)),
                )
                .await?;
        }
        let mut search = ssdp::Search::default();
        let collect = async {
            let mut buffer = [0; MAX_DATAGRAM_LEN];
            loop {
                let (length, sender) = socket.recv_from(&mut buffer).await?;
                if search.add_response(
                    sender.ip(),
                    buffer.get(..length).unwrap_or_default(),
                    &self.link,
                ) {
                    return io::Result::Ok(());
                }
            }
        };
        timeout(ssdp::SEARCH_TIMEOUT, collect).await.unwrap_or(Ok(()))?;
        Ok(search.finish())
    }

    /// Returns the body whatever the status is: errors of SOAP come with 500.
    async fn send_http_request(
        &self,
        source: Option<IpAddr>,
        url: &Url,
        call: Option<&Call>,
    ) -> Result<Vec<u8>> {
        let socket = self.open_socket(Type::STREAM, source)?;
        // Closing with a reset leaves no TIME-WAIT state, which would block the few source ports.
        socket.set_linger(Some(Duration::ZERO))?;
        let stream = TcpSocket::from_std_stream(socket.into())
            .connect(self.with_scope_id(url.server))
            .await?;
        // Some routers know header names only with capitals.
        let (mut sender, connection) = http1::Builder::new()
            .title_case_headers(true)
            .max_buf_size(MAX_DOCUMENT_LEN)
            .handshake(TokioIo::new(stream))
            .await?;
        let _connection = AbortOnDrop::spawn("UPnP connection", connection);
        let request = hyper::Request::builder()
            .uri(&url.path)
            .header("host", url.server.to_string())
            .header("user-agent", USER_AGENT)
            .header("connection", "close");
        let request = match call {
            None => request.body(Full::default()),
            Some(call) => request
                .method("POST")
                .header("content-type", "text/xml; charset=\"utf-8\"")
                .header("soapaction", &call.action)
                .body(Full::new(Bytes::from(call.body.clone()))),
        };
        let body = sender.send_request(request?).await?.into_body();
        let body =
            Limited::new(body, MAX_DOCUMENT_LEN).collect().await.map_err(|error| anyhow!(error))?;
        Ok(body.to_bytes().into())
    }

    async fn neighbor_mac(&self, ip: IpAddr) -> Result<Vec<u8>> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        let _connection = AbortOnDrop::spawn("UPnP connection", connection);
        let destination = NeighbourAttribute::Destination(match ip {
            IpAddr::V4(ip) => NeighbourAddress::Inet(ip),
            IpAddr::V6(ip) => NeighbourAddress::Inet6(ip),
        });
        let neighbors: Vec<_> = handle.neighbours().get().execute().try_collect().await?;
        let entries = neighbors.into_iter().filter(|neighbor| {
            neighbor.header.ifindex == self.interface_index
                && neighbor.attributes.contains(&destination)
        });
        let mac =
            entries.flat_map(|neighbor| neighbor.attributes).find_map(
                |attribute| match attribute {
                    NeighbourAttribute::LinkLayerAddress(mac) => Some(mac),
                    _ => None,
                },
            );
        mac.context("not in the neighbor table")
    }
}

async fn receive_answer(socket: &UdpSocket, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut buffer = [0; MAX_DATAGRAM_LEN];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if let Some(answer) =
            buffer.get(..length).filter(|datagram| is_pcp_or_nat_pmp_answer(request, datagram))
        {
            return Ok(answer.to_vec());
        }
    }
}
