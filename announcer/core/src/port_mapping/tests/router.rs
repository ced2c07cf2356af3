//! Model of a router that speaks all three protocols.

#![expect(
    clippy::unwrap_in_result,
    reason = "errors are answers; a malformed request fails the test"
)]

use crate::port_mapping::igd::{Call, FIREWALL_SERVICE, IP_CONNECTION_2};
use crate::port_mapping::record::Method;
use crate::port_mapping::{Link, Reply, Request, is_pcp_or_nat_pmp_answer, octets, ssdp};
use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

pub(super) const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
pub(super) const PUBLIC: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);

pub(super) fn link() -> Link {
    Link { gateway: Some(GATEWAY), subnets: vec!["192.0.2.0/24".parse().unwrap()] }
}

pub(super) fn search_answer(location: &str, uuid: &str, boot_id: u64) -> Vec<u8> {
    format!(
        "HTTP/1.1 200 OK\r\nst: {IP_CONNECTION_2}\r\nUSN: uuid:{uuid}::x\r\nEXT:\r\nLocation: {location}\r\n\
         BOOTID.UPNP.ORG: {boot_id}\r\n\r\n"
    )
    .into()
}

pub(super) fn service(service_type: &str, control: &str) -> String {
    format!(
        "<service><serviceType>{service_type}</serviceType><controlURL>{control}</controlURL></service>"
    )
}

/// What it does with the lease of a UPnP mapping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Leases {
    #[default]
    Any,
    OnlyPermanent,
    OnlyLimited,
    /// Reports success for a limited one and drops it after these seconds.
    DropsLimited(u32),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) client: IpAddr,
    pub(super) port: u16,
    pub(super) description: String,
    pub(super) expires_at: u64,
}

type SoapResult = Result<String, u16>;

/// Times are in seconds.
#[derive(Debug, Default)]
pub(super) struct Router {
    pub(super) methods: Vec<Method>,
    pub(super) leases: Leases,
    pub(super) table: BTreeMap<u16, Entry>,
    pub(super) external_address: Option<Ipv4Addr>,
    pub(super) booted_at: u64,
    pub(super) mac: u8,
    /// Answers to the next calls of these actions, instead of its own.
    pub(super) scripted: VecDeque<(&'static str, SoapResult)>,
    /// Requests so far, without those that only belong to a search.
    pub(super) log: Vec<String>,
    pub(super) now: u64,
}

impl Router {
    pub(super) fn advance(&mut self, now: u64) {
        self.now = now;
        self.table.retain(|_, entry| entry.expires_at > now);
    }

    pub(super) fn answer(&mut self, request: &Request) -> Reply {
        match request {
            Request::Neighbor(_) => Reply::Data(vec![self.mac; 6]),
            Request::Datagram { source, payload, .. } => {
                let answer = match payload[0] {
                    2 if self.methods.contains(&Method::Pcp) => self.pcp(*source, payload),
                    _ if !self.methods.contains(&Method::NatPmp) => return Reply::None,
                    0 => self.nat_pmp(*source, payload),
                    _ => vec![0, 128, 0, 1, 0, 0, 0, 0],
                };
                assert!(is_pcp_or_nat_pmp_answer(payload, &answer));
                Reply::Data(answer)
            }
            Request::Search => {
                self.log.push("search".to_owned());
                let mut search = ssdp::Search::default();
                search.add_response(
                    GATEWAY,
                    &search_answer("http://192.0.2.1/", "1", self.booted_at),
                    &link(),
                );
                if self.methods.contains(&Method::Upnp) {
                    Reply::Devices(search.finish())
                } else {
                    Reply::None
                }
            }
            _ if !self.methods.contains(&Method::Upnp) => Reply::None,
            Request::Http { call: None, .. } => {
                let all = [
                    (IP_CONNECTION_2, "/down"),
                    (IP_CONNECTION_2, "/up"),
                    (FIREWALL_SERVICE, "/6"),
                ];
                Reply::Data(
                    format!(
                        "<root>{}</root>",
                        all.map(|(name, path)| service(name, path)).concat()
                    )
                    .into(),
                )
            }
            Request::Http { source, url, call: Some(call) } => {
                let result = match url.path.as_str() {
                    "/down" => {
                        Ok("<NewConnectionStatus>Disconnected</NewConnectionStatus>".to_owned())
                    }
                    _ => self.soap(*source, call),
                };
                Reply::Data(match result {
                    Ok(values) => format!("<aResponse>{values}</aResponse>").into(),
                    Err(code) => format!("<errorCode>{code}</errorCode>").into(),
                })
            }
        }
    }

    fn epoch(&self) -> [u8; 4] {
        u32::try_from(self.now - self.booted_at).unwrap().to_be_bytes()
    }

    fn free_port(&self, from: u16, client: IpAddr, port: u16) -> u16 {
        (from..u16::MAX)
            .find(|external| {
                self.table
                    .get(external)
                    .is_none_or(|entry| (entry.client, entry.port) == (client, port))
            })
            .unwrap()
    }

    fn add(
        &mut self,
        external: u16,
        client: IpAddr,
        port: u16,
        lease: Option<u32>,
        description: &str,
    ) {
        let expires_at = lease.map_or(u64::MAX, |seconds| self.now + u64::from(seconds));
        self.table.insert(
            external,
            Entry { client, port, description: description.to_owned(), expires_at },
        );
    }

    /// Returns the external port; `None` if it would have to be another than the suggested one.
    fn map(
        &mut self,
        name: &str,
        client: IpAddr,
        ports: &[u8],
        lease: &[u8],
        exact: bool,
    ) -> Option<[u8; 2]> {
        let [port, suggested] = [0, 2].map(|at| u16::from_be_bytes(octets(ports, at).unwrap()));
        let lease = u32::from_be_bytes(octets(lease, 0).unwrap());
        self.log.push(format!("{name} {lease}"));
        if lease == 0 {
            self.table.retain(|_, entry| {
                (entry.client, entry.port, entry.description.as_str()) != (client, port, name)
            });
            return Some([0, 0]);
        }
        let external = Some(self.free_port(suggested, client, port))
            .filter(|free| !exact || *free == suggested)?;
        self.add(external, client, port, Some(lease), name);
        Some(external.to_be_bytes())
    }

    fn pcp(&mut self, client: IpAddr, request: &[u8]) -> Vec<u8> {
        let mut answer = request.to_vec();
        answer[1] |= 128;
        answer[8..12].copy_from_slice(&self.epoch());
        if request[1] == 1 {
            match self.map("PCP", client, &request[40..], &request[4..], request.len() > 60) {
                Some(port) => answer[42..44].copy_from_slice(&port),
                None => answer[3] = 11,
            }
            answer[56..60].copy_from_slice(&self.external_address.unwrap().octets());
        }
        answer
    }

    fn nat_pmp(&mut self, client: IpAddr, request: &[u8]) -> Vec<u8> {
        let header = [[0, request[1] | 128, 0, 0], self.epoch()].concat();
        if request[1] == 0 {
            return [&header[..], &self.external_address.unwrap().octets()].concat();
        }
        let port = self.map("NAT-PMP", client, &request[4..], &request[8..], false).unwrap();
        [&header, &request[4..6], &port, &request[8..]].concat()
    }

    fn soap(&mut self, source: Option<IpAddr>, call: &Call) -> SoapResult {
        let action = call.action.trim_matches('"').split_once('#').unwrap().1;
        let text =
            |name: &str| Some(call.body.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
        if source.is_some() || !action.starts_with("Get") {
            let values = ["UniqueID", "NewLeaseDuration", "LeaseTime"].into_iter().filter_map(text);
            let words =
                [action].into_iter().chain(values).chain(source.is_none().then_some("from node"));
            self.log.push(words.collect::<Vec<_>>().join(" "));
        }
        if self.scripted.front().is_some_and(|(name, _)| *name == action) {
            return self.scripted.pop_front().unwrap().1;
        }
        let port = |name| text(name).unwrap().parse::<u16>().unwrap();
        match action {
            "GetStatusInfo" => {
                Ok("<NewConnectionStatus>Connected</NewConnectionStatus>".to_owned())
            }
            "GetExternalIPAddress" => {
                let address = self.external_address.map(|ip| ip.to_string()).unwrap_or_default();
                Ok(format!("<NewExternalIPAddress>{address}</NewExternalIPAddress>"))
            }
            "GetSpecificPortMappingEntry" => {
                let Entry { client, port, description, .. } =
                    self.table.get(&port("NewExternalPort")).ok_or(714_u16)?;
                Ok(format!(
                    "<NewInternalClient>{client}</NewInternalClient><NewInternalPort>{port}</NewInternalPort>\
                     <NewPortMappingDescription>{description}</NewPortMappingDescription>"
                ))
            }
            "DeletePortMapping" => {
                self.table.remove(&port("NewExternalPort")).map(|_| String::new()).ok_or(714)
            }
            "AddPortMapping" | "AddAnyPortMapping" => {
                assert_eq!(text("NewRemoteHost"), Some(""));
                let lease = match (self.leases, text("NewLeaseDuration").unwrap().parse().unwrap())
                {
                    (Leases::OnlyLimited, 0) => return Err(402),
                    (_, 0) => None,
                    (Leases::OnlyPermanent, _) => return Err(725),
                    (Leases::DropsLimited(seconds), _) | (_, seconds) => Some(seconds),
                };
                let client: IpAddr = text("NewInternalClient").unwrap().parse().unwrap();
                let internal_port = port("NewInternalPort");
                let external = self.free_port(port("NewExternalPort"), client, internal_port);
                if action == "AddPortMapping" && external != port("NewExternalPort") {
                    return Err(718);
                }
                self.add(
                    external,
                    client,
                    internal_port,
                    lease,
                    text("NewPortMappingDescription").unwrap(),
                );
                Ok(format!("<NewReservedPort>{external}</NewReservedPort>"))
            }
            "AddPinhole" => Ok("<UniqueID>7</UniqueID>".to_owned()),
            _ => Ok(String::new()),
        }
    }
}
