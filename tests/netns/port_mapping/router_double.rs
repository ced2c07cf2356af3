//! An IGD 1 with the faults that miniupnpd does not have. The port of a mapping selects the fault.

use announcer_core::port_mapping::igd::MAX_DOCUMENT_LEN;
use anyhow::Result;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, PoisonError};
use tests::lan::Lan;
use tests::lan::netns_socket;
use tokio::net::{TcpListener, UdpSocket};

pub(crate) const ONLY_PERMANENT: u16 = 725;
pub(crate) const ONLY_LIMITED: u16 = 402;
pub(crate) const DROPS_LIMITED: u16 = 8001;
pub(crate) const DROPS_ALL: u16 = 8002;
pub(crate) const ANSWERS_TOO_MUCH: u16 = 8003;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
const DEVICE: &str = "urn:schemas-upnp-org:device:InternetGatewayDevice:1";
/// Nothing listens on the port of its `URLBase`.
const DESCRIPTION: &str = "<root><URLBase>http://198.18.0.1:5001/</URLBase><service>\
    <serviceType>urn:schemas-upnp-org:service:WANPPPConnection:1</serviceType><controlURL>ppp</controlURL>\
    </service></root>";

#[derive(Default)]
struct Port {
    client: Option<IpAddr>,
    calls: Vec<String>,
}

type Ports = Arc<Mutex<BTreeMap<u16, Port>>>;

pub(crate) struct RouterDouble {
    ports: Ports,
    _tasks: [AbortOnDrop<Result<()>>; 2],
}

impl RouterDouble {
    pub(crate) fn start(lan: &Lan) -> Result<Self> {
        let ssdp = netns_socket::on_host(lan, "router", || {
            Ok(std::net::UdpSocket::bind("0.0.0.0:1900")?)
        })?;
        ssdp.join_multicast_v4(&Ipv4Addr::new(239, 255, 255, 250), &ADDRESS)?;
        ssdp.set_nonblocking(true)?;
        let listener = netns_socket::listen(lan, "router", (ADDRESS, 5000).into())?;
        let ports = Ports::default();
        let searches = AbortOnDrop::spawn("test", answer_searches(UdpSocket::from_std(ssdp)?));
        Ok(Self {
            _tasks: [searches, AbortOnDrop::spawn("test", serve(listener, Arc::clone(&ports)))],
            ports,
        })
    }

    /// The calls about `port` so far.
    pub(crate) fn calls(&self, port: u16) -> String {
        self.ports
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(port)
            .or_default()
            .calls
            .join(", ")
    }
}

async fn answer_searches(socket: UdpSocket) -> Result<()> {
    let answer = format!(
        "HTTP/1.1 200 OK\r\nST: {DEVICE}\r\nUSN: uuid:1\r\nLOCATION: http://{ADDRESS}:5000/\r\n\r\n"
    );
    loop {
        let mut search = [0; 512];
        let (_, sender) = socket.recv_from(&mut search).await?;
        if String::from_utf8_lossy(&search).contains(DEVICE) {
            socket.send_to(answer.as_bytes(), sender).await?;
        }
    }
}

async fn serve(listener: TcpListener, ports: Ports) -> Result<()> {
    loop {
        let (stream, peer) = listener.accept().await?;
        let service = service_fn(|request| respond(request, peer.ip(), Arc::clone(&ports)));
        // The client closes with a reset.
        drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
    }
}

async fn respond(
    request: Request<Incoming>,
    peer: IpAddr,
    ports: Ports,
) -> Result<Response<String>> {
    if request.uri() != "/ppp" {
        return Ok(Response::new(DESCRIPTION.to_owned()));
    }
    let body = request.collect().await?.to_bytes();
    Ok(match call(str::from_utf8(&body)?, peer, &ports) {
        Ok(values) => {
            Response::new(format!("<Body><ActionResponse>{values}</ActionResponse></Body>"))
        }
        Err(code) => Response::builder()
            .status(500)
            .body(format!("<Fault><errorCode>{code}</errorCode></Fault>"))?,
    })
}

fn call(body: &str, peer: IpAddr, ports: &Ports) -> Result<String, u16> {
    let argument = |name: &str| Some(body.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let Some(number) = argument("NewExternalPort").and_then(|text| text.parse().ok()) else {
        return Ok("<NewConnectionStatus>Connected</NewConnectionStatus>\
                   <NewExternalIPAddress>11.0.0.1</NewExternalIPAddress>"
            .to_owned());
    };
    let mut ports = ports.lock().unwrap_or_else(PoisonError::into_inner);
    let port = ports.entry(number).or_default();
    if let Some(lease) = argument("NewLeaseDuration") {
        port.calls.push(format!("add {lease}"));
        port.client = match (number, lease == "0") {
            (ONLY_PERMANENT, false) | (ONLY_LIMITED, true) => return Err(number),
            (ANSWERS_TOO_MUCH, _) => return Ok(" ".repeat(MAX_DOCUMENT_LEN)),
            (DROPS_LIMITED, false) | (DROPS_ALL, _) => None,
            _ => Some(peer),
        };
        Ok(String::new())
    } else if body.contains("DeletePortMapping") {
        port.calls.push("delete".to_owned());
        port.client.take_if(|client| *client == peer).map(|_| String::new()).ok_or(606)
    } else {
        port.calls.push("read".to_owned());
        let client = port.client.ok_or(714_u16)?;
        Ok(format!(
            "<NewInternalClient>{client}</NewInternalClient><NewInternalPort>{number}</NewInternalPort>"
        ))
    }
}
