//! The API of Equinix Metal: its requests, and the fields of its responses that are in use. Every field may be absent.

pub mod config;

use crate::bgp::{AsNumber, Password};
use crate::cloud_request::{HeaderPart, Method, Request, escape_for_url, text_at};
use ipnet::IpNet;
use serde_json::{Value, json};
use std::net::IpAddr;

/// Name of the secret that requests need.
pub const API_KEY: &str = "apiKey";
/// Limit of the pages of one list.
const MAX_PAGES: u32 = 100;

/// Where a reservation is made.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Location {
    /// A metro, such as `da`.
    Metro(String),
    /// A facility, such as `da11`.
    Facility(String),
}

/// Builds the requests. A method fails if an ID or a name cannot be part of a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetalApi {
    /// Base URL without a slash at the end.
    pub url: String,
}

impl MetalApi {
    fn request(&self, name: &str, method: Method, path: &str, body: Option<Value>) -> Request {
        let headers = vec![
            ("X-Auth-Token".to_owned(), vec![HeaderPart::Secret(API_KEY.to_owned())]),
            ("X-Consumer-Token".to_owned(), vec![HeaderPart::Text("kube-vip".to_owned())]),
        ];
        let request = Request::new(name, method, format!("{}{path}", self.url));
        Request { headers, body: body.map(|body| body.to_string()), ..request }
    }

    fn get(&self, name: &str, path: &str) -> Request {
        self.request(name, Method::Get, path, None)
    }

    /// Lists the projects whose name contains `name`.
    pub fn list_projects_request(&self, name: &str, page: u32) -> Result<Request, String> {
        let name = escape_for_url(name)?;
        Ok(self.get("list projects", &format!("/projects?name={name}&per_page=100&page={page}")))
    }

    /// Reads a project.
    pub fn get_project_request(&self, project: &str) -> Result<Request, String> {
        Ok(self.get("get project", &format!("/projects/{}", escape_for_url(project)?)))
    }

    /// Lists the devices whose host name contains `host_name`.
    pub fn list_devices_request(
        &self,
        project: &str,
        host_name: &str,
        page: u32,
    ) -> Result<Request, String> {
        let (project, host_name) = (escape_for_url(project)?, escape_for_url(host_name)?);
        let path =
            format!("/projects/{project}/devices?hostname={host_name}&per_page=50&page={page}");
        Ok(self.get("list devices", &path))
    }

    /// Lists the reservations with their assignments.
    pub fn list_reservations_request(&self, project: &str, page: u32) -> Result<Request, String> {
        // The contract has no `page` here; it is sent only after a response that names a next page.
        let page = if page > 1 { format!("&page={page}") } else { String::new() };
        let project = escape_for_url(project)?;
        let path = format!("/projects/{project}/ips?include=assignments&per_page=1000{page}");
        Ok(self.get("list reservations", &path))
    }

    /// Reserves one public IPv4 address.
    pub fn reserve_request(
        &self,
        project: &str,
        location: &Location,
        tags: &[String],
        details: &str,
    ) -> Result<Request, String> {
        let (key, code) = match location {
            Location::Metro(code) => ("metro", code),
            Location::Facility(code) => ("facility", code),
        };
        let body = json!({
            "type": "public_ipv4", "quantity": 1, key: code, "tags": tags, "details": details,
            "fail_on_approval_required": true,
        });
        let path = format!("/projects/{}/ips", escape_for_url(project)?);
        Ok(self.request("reserve", Method::Post, &path, Some(body)))
    }

    /// Gives a reservation back. It is a success if there is none.
    pub fn release_request(&self, reservation: &Reservation) -> Result<Request, String> {
        self.delete_ip_request("release", &reservation.id)
    }

    /// Assigns `address` to a device.
    pub fn assign_request(&self, device: &str, address: IpAddr) -> Result<Request, String> {
        let path = format!("/devices/{}/ips", escape_for_url(device)?);
        Ok(self.request("assign", Method::Post, &path, Some(json!({"address": address}))))
    }

    /// Removes an assignment of `reservation`. It is a success if there is none.
    pub fn unassign_request(
        &self,
        reservation: &Reservation,
        assignment: &Assignment,
    ) -> Result<Request, String> {
        // The same request with the ID of the reservation would delete the reservation.
        if assignment.id == reservation.id {
            return Err(format!("an assignment has the ID of its reservation, {}", reservation.id));
        }
        self.delete_ip_request("unassign", &assignment.id)
    }

    fn delete_ip_request(&self, name: &str, id: &str) -> Result<Request, String> {
        let path = format!("/ips/{}", escape_for_url(id)?);
        Ok(Request { accepted: vec![404], ..self.request(name, Method::Delete, &path, None) })
    }

    /// Reads the BGP configuration of a project.
    pub fn get_bgp_config_request(&self, project: &str) -> Result<Request, String> {
        let path = format!("/projects/{}/bgp-config", escape_for_url(project)?);
        Ok(self.get("get BGP configuration", &path))
    }

    /// Enables BGP in a project.
    pub fn enable_bgp_request(
        &self,
        project: &str,
        local_as: AsNumber,
        password: Option<&Password>,
    ) -> Result<Request, String> {
        let mut body =
            json!({"deployment_type": "local", "asn": local_as.0, "use_case": "kube-vip"});
        if let (Some(password), Some(fields)) = (password, body.as_object_mut()) {
            fields.insert("md5".to_owned(), password.clear_text().into());
        }
        let path = format!("/projects/{}/bgp-configs", escape_for_url(project)?);
        Ok(self.request("enable BGP", Method::Post, &path, Some(body)))
    }

    /// Creates the IPv4 BGP session of a device.
    pub fn create_bgp_session_request(&self, device: &str) -> Result<Request, String> {
        let path = format!("/devices/{}/bgp/sessions", escape_for_url(device)?);
        let body = json!({"address_family": "ipv4"});
        Ok(self.request("create BGP session", Method::Post, &path, Some(body)))
    }

    /// Lists the BGP neighbors of a device.
    pub fn list_bgp_neighbors_request(&self, device: &str) -> Result<Request, String> {
        let path = format!("/devices/{}/bgp/neighbors", escape_for_url(device)?);
        Ok(self.get("list BGP neighbors", &path))
    }
}

/// Reads the metadata of the host that sends the request. It needs no key.
#[must_use]
pub fn get_metadata_request(url: &str) -> Request {
    Request::new("get metadata", Method::Get, url.to_owned())
}

/// One page of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Page<'a> {
    /// Its items.
    pub items: &'a [Value],
    /// Whether another page follows.
    pub has_next: bool,
    /// Number of items on all pages, if the response has it.
    pub total: Option<u64>,
}

impl<'a> Page<'a> {
    /// Reads page `number` of the list `key`.
    ///
    /// # Errors
    /// The response has no such list, which must not be taken for an empty one, or there are too many pages.
    pub fn read(body: &'a Value, key: &str, number: u32) -> Result<Self, String> {
        let items = body.get(key).and_then(Value::as_array);
        let items = items
            .ok_or_else(|| format!("the response has no list {key}; check the URL of the API"))?;
        let has_next = !text_at(body, "/meta/next/href").is_empty();
        if has_next && number >= MAX_PAGES {
            return Err(format!("the list {key} has more than {MAX_PAGES} pages"));
        }
        Ok(Self { items, has_next, total: body.pointer("/meta/total").and_then(Value::as_u64) })
    }
}

/// A block of addresses that a project has reserved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reservation {
    /// Its ID.
    pub id: String,
    /// The addresses; `None` while it waits for approval.
    pub block: Option<IpNet>,
    /// `pending`, `created` or `denied`; may be empty.
    pub state: String,
    /// The block has the permanent addresses of devices.
    pub is_management: bool,
    /// Its tags.
    pub tags: Vec<String>,
    /// The assignments of its addresses.
    pub assignments: Vec<Assignment>,
}

/// Addresses of a reservation that are routed to a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Its ID.
    pub id: String,
    /// The addresses; `None` if the response has only a reference.
    pub block: Option<IpNet>,
    /// ID of the device.
    pub device: String,
    /// `pending`, `active` or `deleting`; may be empty.
    pub state: String,
    /// It is a permanent address of the device.
    pub is_management: bool,
}

impl Reservation {
    /// Reads an item of the list `ip_addresses`.
    #[must_use]
    pub fn read(item: &Value) -> Self {
        let assignment = |item: &Value| Assignment {
            id: id_of(item),
            block: block_of(item),
            device: item.get("assigned_to").map(id_of).unwrap_or_default(),
            state: text_at(item, "/state"),
            is_management: is_true(item, "management"),
        };
        Self {
            id: id_of(item),
            block: block_of(item),
            state: text_at(item, "/state"),
            is_management: is_true(item, "management"),
            tags: array_items(item, "tags").filter_map(Value::as_str).map(str::to_owned).collect(),
            assignments: array_items(item, "assignments").map(assignment).collect(),
        }
    }
}

/// The routers of a device for one address family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BgpNeighbor {
    /// AS of the device.
    pub local_as: AsNumber,
    /// Address of the device that sessions come from.
    pub source: IpAddr,
    /// AS of the routers.
    pub peer_as: AsNumber,
    /// Addresses of the routers; never empty.
    pub peers: Vec<IpAddr>,
    /// TCP MD5 password.
    pub password: Option<Password>,
    /// The routers are behind other routers.
    pub multihop: bool,
}

impl BgpNeighbor {
    /// Reads the IPv4 neighbor from the list of a device; `None` if it has no IPv4 session.
    ///
    /// # Errors
    /// A field is missing or invalid.
    pub fn read(body: &Value) -> Result<Option<Self>, String> {
        let neighbors = Page::read(body, "bgp_neighbors", 1)?.items;
        let Some(item) =
            neighbors.iter().find(|neighbor| text_at(neighbor, "/address_family") == "4")
        else {
            return Ok(None);
        };
        let invalid = |key| format!("the BGP neighbor of this device has no valid {key}");
        let as_number = |key| {
            // The contract types them as signed, so those above 2^31 may arrive negative.
            let number = item.get(key).and_then(Value::as_i64).and_then(|number| {
                u32::try_from(number)
                    .ok()
                    .or_else(|| i32::try_from(number).ok().map(i32::cast_unsigned))
            });
            number.filter(|number| *number > 0).map(AsNumber).ok_or_else(|| invalid(key))
        };
        let peers: Option<Vec<IpAddr>> =
            array_items(item, "peer_ips").map(|address| address.as_str()?.parse().ok()).collect();
        let password = Some(text_at(item, "/md5_password"));
        Ok(Some(Self {
            local_as: as_number("customer_as")?,
            source: text_at(item, "/customer_ip").parse().map_err(|_| invalid("customer_ip"))?,
            peer_as: as_number("peer_as")?,
            peers: peers.filter(|peers| !peers.is_empty()).ok_or_else(|| invalid("peer_ips"))?,
            password: password
                .filter(|password| !password.is_empty() && text_at(item, "/md5_enabled") != "false")
                .map(Password::from),
            multihop: is_true(item, "multihop"),
        }))
    }
}

/// Returns the ID of an object, or of a reference, which has only a path that ends in the ID.
#[must_use]
pub fn id_of(item: &Value) -> String {
    let id = text_at(item, "/id");
    let from_path = || text_at(item, "/href").rsplit('/').next().unwrap_or_default().to_owned();
    if id.is_empty() { from_path() } else { id }
}

/// Returns the addresses of a reservation or an assignment.
#[must_use]
pub fn block_of(item: &Value) -> Option<IpNet> {
    let address: IpAddr =
        ["/address", "/network"].iter().find_map(|pointer| text_at(item, pointer).parse().ok())?;
    match text_at(item, "/cidr").parse() {
        Ok(length) => IpNet::new(address, length).ok(),
        Err(_) => Some(address.into()),
    }
}

fn array_items<'a>(item: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    item.get(key).and_then(Value::as_array).into_iter().flatten()
}

fn is_true(item: &Value, key: &str) -> bool {
    item.get(key) == Some(&Value::Bool(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_without_the_list_is_not_an_empty_list() {
        assert!(Page::read(&json!("<html>"), "ip_addresses", 1).is_err());
        assert!(Page::read(&json!({}), "ip_addresses", 1).is_err());
        let endless = json!({"devices": [], "meta": {"next": {"href": "/x"}}});
        assert!(Page::read(&endless, "devices", 99).unwrap().has_next);
        assert!(Page::read(&endless, "devices", 100).is_err());
    }

    #[test]
    fn id_of_a_reservation_is_never_used_to_unassign() {
        let item =
            json!({"id": "r1", "assignments": [{"href": "/ips/r1"}, {"href": "/metal/v1/ips/a1"}]});
        let (api, reservation) =
            (MetalApi { url: "https://a".to_owned() }, Reservation::read(&item));
        assert!(api.unassign_request(&reservation, &reservation.assignments[0]).is_err());
        let request = api.unassign_request(&reservation, &reservation.assignments[1]).unwrap();
        assert_eq!(request.url, "https://a/ips/a1");
    }

    #[test]
    fn ipv4_neighbor_is_read_with_large_as_numbers() {
        let neighbor = json!({
            "address_family": 4, "customer_as": 4_200_000_000_u32, "customer_ip": "10.0.0.1", "peer_as": -2,
            "peer_ips": ["169.254.255.1"], "md5_enabled": false, "md5_password": "unused",
        });
        let body = json!({"bgp_neighbors": [{"address_family": 6}, neighbor]});
        let read = BgpNeighbor::read(&body).unwrap().unwrap();
        assert_eq!((read.local_as.0, read.peer_as.0), (4_200_000_000, u32::MAX - 1));
        assert_eq!(read.password, None);
        assert_eq!(BgpNeighbor::read(&json!({"bgp_neighbors": []})), Ok(None));
        assert!(BgpNeighbor::read(&json!({"bgp_neighbors": [{"address_family": 4}]})).is_err());
    }
}
