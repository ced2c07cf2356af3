//! A double of the Equinix Metal API, written from its OpenAPI document. `tests/netns/cloud/contract.rs` compares the two.

use super::double::{API_KEY, Call, Double, respond};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use types::cloud_request::{Response, text_at};

/// ID of the project.
pub const PROJECT_ID: &str = "00000000-0000-4000-8000-00000000f001";
/// Its name. The names of other projects contain it.
pub const PROJECT_NAME: &str = "racks";
/// Path of the API.
pub const BASE_PATH: &str = "/metal/v1";

/// A reserved block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// Its ID.
    pub id: String,
    /// Its first address.
    pub address: Ipv4Addr,
    /// Its prefix length.
    pub cidr: u8,
    /// Its metro.
    pub metro: String,
    /// Its tags.
    pub tags: Vec<String>,
    /// Its description.
    pub details: String,
    /// Its assignments.
    pub assignments: Vec<BlockAssignment>,
}

/// The assignment of one address of a [`Block`] to a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockAssignment {
    /// Its ID.
    pub id: String,
    /// The assigned address.
    pub address: Ipv4Addr,
    /// The index of the device.
    pub device: usize,
}

impl Block {
    fn contains(&self, address: Ipv4Addr) -> bool {
        ipnet::Ipv4Net::new(self.address, self.cidr).is_ok_and(|network| network.contains(&address))
    }
}

/// The API with one project.
#[derive(Debug, Clone)]
pub struct MetalDouble {
    /// Host names of the devices.
    pub devices: Vec<String>,
    /// The reservations.
    pub blocks: Vec<Block>,
    /// Limit of the items on a page, whatever a request asks for.
    pub page_size: usize,
    /// Limit of reservations.
    pub quota: usize,
    /// AS and password of the project, once BGP is enabled.
    pub bgp: Option<(u64, Option<String>)>,
    /// Address and AS of the routers.
    pub routers: (Vec<Ipv4Addr>, u32),
    sessions: BTreeSet<usize>,
    last_number: u32,
}

fn uuid(kind: u16, number: usize) -> String {
    format!("00000000-0000-4000-8000-{kind:04x}{number:08x}")
}

fn error(status: u16, text: &str) -> Response {
    respond(status, &json!({"errors": [text]}))
}

fn href(kind: &str, id: &str) -> String {
    format!("{BASE_PATH}/{kind}/{id}")
}

impl MetalDouble {
    /// Returns the ID of the device with this host name.
    #[must_use]
    pub fn device_id(&self, name: &str) -> Option<String> {
        Some(uuid(0xd, self.devices.iter().position(|device| device == name)?))
    }

    /// Creates a project with devices of these host names, and without reservations.
    #[must_use]
    pub fn new(devices: &[&str]) -> Self {
        Self {
            devices: devices.iter().map(|device| (*device).to_owned()).collect(),
            blocks: Vec::new(),
            page_size: 1000,
            quota: 1000,
            bgp: None,
            routers: (vec![Ipv4Addr::new(169, 254, 255, 1)], 65_530),
            sessions: BTreeSet::new(),
            last_number: 0,
        }
    }

    /// Adds a reservation, as a user does.
    pub fn add_block(&mut self, address: Ipv4Addr, cidr: u8, tags: &[&str]) {
        let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
        let id = self.next_id();
        self.blocks.push(Block {
            details: String::new(),
            id,
            address,
            cidr,
            metro: "da".to_owned(),
            tags,
            assignments: Vec::new(),
        });
    }

    /// Returns the reservations with `tag`.
    pub fn tagged<'a>(&'a self, tag: &'a str) -> impl Iterator<Item = &'a Block> {
        self.blocks.iter().filter(move |block| block.tags.iter().any(|other| other == tag))
    }

    fn next_id(&mut self) -> String {
        self.last_number += 1;
        uuid(0xa, self.last_number as usize)
    }

    /// Returns one page of `items`. `default_size` is the page size of a request that names none.
    fn page(&self, call: &Call, key: &str, items: &[Value], default_size: usize) -> Response {
        let size = call.number("per_page").unwrap_or(default_size).clamp(1, self.page_size);
        let (page, last_page) =
            (call.number("page").unwrap_or(1).max(1), items.len().div_ceil(size).max(1));
        let mut meta = json!({"total": items.len(), "current_page": page, "last_page": last_page});
        if let Some(meta) = meta.as_object_mut().filter(|_| page < last_page) {
            meta.insert(
                "next".to_owned(),
                json!({"href": format!("/{}?page={}", call.path().join("/"), page + 1)}),
            );
        }
        let items: Vec<_> = items.iter().skip((page - 1) * size).take(size).collect();
        respond(200, &json!({key: items, "meta": meta}))
    }

    fn projects(&self, call: &Call) -> Response {
        let others = (0..3).map(|number| json!({"id": uuid(0xf, number + 2), "name": format!("{PROJECT_NAME}-{number}")}));
        let all = others.chain([json!({"id": PROJECT_ID, "name": PROJECT_NAME})]);
        let found = all.filter(|device| {
            text_at(device, "/name").contains(call.parameter("name").unwrap_or_default())
        });
        self.page(call, "projects", &found.collect::<Vec<_>>(), 10)
    }

    fn list_devices(&self, call: &Call) -> Response {
        let is_wanted = |(_, name): &(usize, &String)| {
            name.contains(call.parameter("hostname").unwrap_or_default())
        };
        let device =
            |(index, name)| json!({"id": uuid(0xd, index), "hostname": name, "state": "active"});
        self.page(
            call,
            "devices",
            &self.devices.iter().enumerate().filter(is_wanted).map(device).collect::<Vec<_>>(),
            10,
        )
    }

    fn assignment_json(assignment: &BlockAssignment) -> Value {
        let BlockAssignment { id, address, device } = assignment;
        json!({
            "id": id, "href": href("ips", id), "address": address, "cidr": 32, "management": false, "state": "active",
            "assigned_to": {"href": href("devices", &uuid(0xd, *device))},
        })
    }

    fn block_json(block: &Block, is_expanded: bool) -> Value {
        let assignment = |assignment: &BlockAssignment| {
            if is_expanded {
                Self::assignment_json(assignment)
            } else {
                json!({"href": href("ips", &assignment.id)})
            }
        };
        json!({
            "id": block.id, "href": href("ips", &block.id), "type": "public_ipv4", "address": block.address, "cidr": block.cidr,
            "management": false, "state": "created", "tags": block.tags, "metro": {"code": block.metro},
            "assignments": block.assignments.iter().map(assignment).collect::<Vec<_>>(),
        })
    }

    fn reserve(&mut self, body: &Value) -> Response {
        let metro = text_at(body, "/metro");
        if text_at(body, "/type") != "public_ipv4"
            || body.get("quantity") != Some(&json!(1))
            || metro.is_empty()
        {
            return error(422, "one public IPv4 address in a metro is required");
        }
        if self.blocks.len() >= self.quota {
            return error(422, "this request needs an approval");
        }
        let tags = body
            .get("tags")
            .and_then(|tags| serde_json::from_value(tags.clone()).ok())
            .unwrap_or_default();
        let id = self.next_id();
        // No address is used twice, so that tests can tell reservations apart.
        let address =
            Ipv4Addr::from_bits(Ipv4Addr::new(198, 19, 128, 0).to_bits() + self.last_number);
        let details = text_at(body, "/details");
        let block = Block { id, address, cidr: 32, metro, tags, details, assignments: Vec::new() };
        let response = respond(201, &Self::block_json(&block, false));
        self.blocks.push(block);
        response
    }

    fn assign(&mut self, device: usize, body: &Value) -> Response {
        let (id, address) =
            (self.next_id(), text_at(body, "/address").parse().unwrap_or(Ipv4Addr::UNSPECIFIED));
        let Some(block) = self.blocks.iter_mut().find(|block| block.contains(address)) else {
            return error(422, "the address is not reserved in this project");
        };
        if block.assignments.iter().any(|assignment| assignment.address == address) {
            return error(422, "the address is already assigned");
        }
        let assignment = BlockAssignment { id, address, device };
        let response = respond(201, &Self::assignment_json(&assignment));
        block.assignments.push(assignment);
        response
    }

    /// One request deletes reservations and assignments.
    fn delete(&mut self, id: &str) -> Response {
        let has_id = |block: &Block| {
            block.id == id || block.assignments.iter().any(|assignment| assignment.id == id)
        };
        match self.blocks.iter_mut().find(|block| has_id(block)) {
            None => return error(404, "not found"),
            Some(block) if block.id != id => {
                block.assignments.retain(|assignment| assignment.id != id)
            }
            Some(block) if !block.assignments.is_empty() => {
                return error(422, "the block has assignments");
            }
            Some(_) => self.blocks.retain(|block| block.id != id),
        }
        respond(204, &Value::Null)
    }

    fn bgp_config(&self) -> Response {
        let config = |(asn, md5): &(u64, _)| json!({"id": uuid(0xb, 1), "asn": asn, "md5": md5, "deployment_type": "local", "status": "enabled"});
        respond(200, &self.bgp.as_ref().map_or_else(|| json!({}), config))
    }

    fn enable_bgp(&mut self, body: &Value) -> Response {
        match body.get("asn").and_then(Value::as_u64) {
            Some(asn) if self.bgp.is_none() => {
                self.bgp = Some((asn, body.get("md5").and_then(Value::as_str).map(str::to_owned)));
                respond(204, &Value::Null)
            }
            _ => error(422, "BGP is enabled already, or the AS is missing"),
        }
    }

    fn create_session(&mut self, device: usize) -> Response {
        if self.bgp.is_none() {
            return error(422, "BGP is not enabled in the project");
        }
        if !self.sessions.insert(device) {
            return error(422, "the device already has session");
        }
        respond(201, &json!({"id": uuid(0xc, device), "address_family": "ipv4"}))
    }

    /// The first device has the address 198.18.0.11, as the first node of a test segment.
    fn neighbors(&self, device: usize) -> Response {
        let neighbor = self.bgp.as_ref().filter(|_| self.sessions.contains(&device)).map(|(asn, md5)| {
            json!({
                "address_family": 4, "customer_as": asn, "customer_ip": format!("198.18.0.{}", device + 11), "multihop": true,
                "peer_as": self.routers.1, "peer_ips": self.routers.0,
                "md5_enabled": md5.is_some(), "md5_password": md5.clone().unwrap_or_default(),
            })
        });
        respond(200, &json!({"bgp_neighbors": Vec::from_iter(neighbor)}))
    }

    fn handle_device(&mut self, call: &Call, id: &str, path: &[&str]) -> Response {
        let Some(device) = (0..self.devices.len()).find(|index| uuid(0xd, *index) == id) else {
            return error(404, "no such device");
        };
        match (call.method.as_str(), path) {
            ("POST", ["ips"]) => self.assign(device, &call.body),
            ("POST", ["bgp", "sessions"]) => self.create_session(device),
            ("GET", ["bgp", "neighbors"]) => self.neighbors(device),
            _ => error(404, "not found"),
        }
    }
}

impl Double for MetalDouble {
    fn handle(&mut self, call: &Call) -> Response {
        let path = call.path();
        // The real metadata server knows a device by its connection.
        if let ["metadata", name] = path.as_slice() {
            let index = self.devices.iter().position(|device| device == name);
            let metadata = |index| {
                respond(200, &json!({"id": uuid(0xd, index), "hostname": name, "metro": "sv"}))
            };
            return index.map_or_else(|| respond(404, &json!({"error": "not found"})), metadata);
        }
        if call.header("x-auth-token") != Some(API_KEY) {
            return respond(401, &json!({"error": "invalid authentication token"}));
        }
        match (call.method.as_str(), path.strip_prefix(&["metal", "v1"]).unwrap_or_default()) {
            ("GET", ["projects"]) => self.projects(call),
            ("GET", ["projects", PROJECT_ID]) => {
                respond(200, &json!({"id": PROJECT_ID, "name": PROJECT_NAME}))
            }
            ("GET", ["projects", PROJECT_ID, "devices"]) => self.list_devices(call),
            ("GET", ["projects", PROJECT_ID, "ips"]) => {
                let is_expanded = call.parameter("include") == Some("assignments");
                self.page(
                    call,
                    "ip_addresses",
                    &self
                        .blocks
                        .iter()
                        .map(|block| Self::block_json(block, is_expanded))
                        .collect::<Vec<_>>(),
                    250,
                )
            }
            ("POST", ["projects", PROJECT_ID, "ips"]) => self.reserve(&call.body),
            ("GET", ["projects", PROJECT_ID, "bgp-config"]) => self.bgp_config(),
            ("POST", ["projects", PROJECT_ID, "bgp-configs"]) => self.enable_bgp(&call.body),
            ("DELETE", ["ips", id]) => self.delete(id),
            (_, ["devices", id, rest @ ..]) => self.handle_device(call, id, rest),
            _ => error(404, "not found"),
        }
    }

    fn server_of(&self, address: Ipv4Addr) -> Option<String> {
        let BlockAssignment { device, .. } = self
            .blocks
            .iter()
            .flat_map(|block| &block.assignments)
            .find(|assignment| assignment.address == address)?;
        self.devices.get(*device).cloned()
    }
}
