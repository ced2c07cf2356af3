//! The client and the double of Equinix Metal against the OpenAPI document of that API.
//!
//! The document is not ours to distribute. So every call of the client is made against the double, and the facts of these
//! exchanges (paths, parameters, statuses, fields with their types) are compared with `tests/golden/metal-contract.txt`. That
//! file is written only from facts that the document confirms:
//!
//! ```text
//! METAL_OPENAPI=openapi.yaml cargo test --workspace --test netns cloud::contract
//! ```

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use simulation::cloud::double::{Call, Double, Fault};
use simulation::cloud::metal_double::{BASE_PATH, MetalDouble, PROJECT_ID, PROJECT_NAME};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use tests::local::root;
use types::bgp::AsNumber;
use types::cloud_request::{Request, Response, text_at};
use types::metal::{Location, MetalApi, Reservation};

/// Facts that the document lacks, each with the reason why the double has it.
const BEYOND_THE_DOCUMENT: [(&str, &str); 4] = [
    (
        "GET /projects/{id}/ips query page",
        "its response has meta.next; without that the client never sends it",
    ),
    (
        "DELETE /ips/{id} status 422",
        "assumed for an assigned block, so that the client does not rely on the opposite",
    ),
    ("GET /projects/{id}/ips status 429", "the API's Go client reads rate-limit headers"),
    ("POST /projects/{id}/ips status 500", "reported by users, after the work was done"),
];

/// A call and its response.
struct Exchange {
    call: Call,
    status: u16,
    body: Value,
}

impl Exchange {
    /// Returns method and path as the document has them.
    fn operation(&self) -> (String, String) {
        let path = self.call.path().into_iter().skip(2);
        let segments = path.map(|segment| {
            if segment.starts_with("00000000-") {
                "/{id}".to_owned()
            } else {
                format!("/{segment}")
            }
        });
        (self.call.method.clone(), segments.collect())
    }
}

#[derive(Default)]
struct OwnerStore {
    exchanges: Vec<Exchange>,
}

impl OwnerStore {
    fn record(&mut self, call: Call, response: Option<Response>) -> Result<Value> {
        let Response { status, body, .. } = response.context("no response")?;
        let body = if body.is_empty() { Value::Null } else { serde_json::from_str(&body)? };
        self.exchanges.push(Exchange { call, status, body: body.clone() });
        Ok(body)
    }

    fn send(
        &mut self,
        double: &mut MetalDouble,
        request: Result<Request, String>,
    ) -> Result<Value> {
        let call = Call::of(&request.map_err(anyhow::Error::msg)?);
        let response = double.handle(&call);
        self.record(call, Some(response))
    }
}

/// Makes every call that the client has, also where the double rejects it.
fn exchanges() -> Result<Vec<Exchange>> {
    let (api, mut recorder) =
        (MetalApi { url: format!("https://double{BASE_PATH}") }, OwnerStore::default());
    let double = &mut MetalDouble::new(&["n1", "n10"]);
    double.page_size = 1;
    recorder.send(double, api.list_projects_request(PROJECT_NAME, 1))?;
    recorder.send(double, api.get_project_request(PROJECT_ID))?;
    recorder.send(double, api.get_project_request("00000000-0000-4000-8000-000000000bad"))?;
    let device = text_at(
        &recorder.send(double, api.list_devices_request(PROJECT_ID, "n1", 1))?,
        "/devices/0/id",
    );
    let reserve =
        |location| api.reserve_request(PROJECT_ID, &location, &["a=b".to_owned()], "details");
    recorder.send(double, reserve(Location::Facility("da11".to_owned())))?;
    let address =
        text_at(&recorder.send(double, reserve(Location::Metro("da".to_owned())))?, "/address")
            .parse()?;
    double.add_block(Ipv4Addr::new(203, 0, 113, 8), 29, &[]);
    for _ in 0..2 {
        recorder.send(double, api.assign_request(&device, address))?;
    }
    recorder.send(double, api.list_reservations_request(PROJECT_ID, 2))?;
    let listed = recorder.send(double, api.list_reservations_request(PROJECT_ID, 1))?;
    let reservation =
        Reservation::read(listed.pointer("/ip_addresses/0").context("no reservation")?);
    recorder.send(double, api.release_request(&reservation))?;
    recorder.send(
        double,
        api.unassign_request(
            &reservation,
            reservation.assignments.first().context("no assignment")?,
        ),
    )?;
    for password in [Some("Passw0rdOfBgp".to_owned().into()), None] {
        recorder.send(double, api.release_request(&reservation))?;
        recorder.send(double, api.get_bgp_config_request(PROJECT_ID))?;
        recorder.send(double, api.list_bgp_neighbors_request(&device))?;
        recorder.send(
            double,
            api.enable_bgp_request(PROJECT_ID, AsNumber(65_000), password.as_ref()),
        )?;
        recorder.send(double, api.create_bgp_session_request(&device))?;
    }
    let list = Call::of(&api.list_reservations_request(PROJECT_ID, 1).map_err(anyhow::Error::msg)?);
    let create = Call::of(&reserve(Location::Metro("da".to_owned())).map_err(anyhow::Error::msg)?);
    let rejections = [401, 403, 404, 429].map(|status| (&list, Fault::Rejected(status)));
    for (call, fault) in rejections.into_iter().chain([(&create, Fault::ErrorAfterWork)]) {
        recorder.record(call.clone(), fault.apply(double, call))?;
    }
    Ok(recorder.exchanges)
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Adds the type of every field of `value`, and the values of those that the document limits to a list.
fn add_fields(place: &str, value: &Value, facts: &mut BTreeSet<String>) {
    let has_fixed_values = [".type", ".state", ".status", "_type", ".address_family"]
        .iter()
        .any(|suffix| place.ends_with(suffix));
    match value {
        Value::Object(fields) => fields
            .iter()
            .for_each(|(key, field)| add_fields(&format!("{place}.{key}"), field, facts)),
        Value::Array(items) => {
            items.iter().for_each(|item| add_fields(&format!("{place}[]"), item, facts))
        }
        Value::Null if place.ends_with(' ') => {}
        other if has_fixed_values => drop(facts.insert(format!("{place} {other}"))),
        other => drop(facts.insert(format!("{place} {}", type_of(other)))),
    }
}

fn facts(exchanges: &[Exchange]) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for exchange in exchanges {
        let ((method, path), status) = (exchange.operation(), exchange.status);
        facts.extend(
            exchange.call.parameters().map(|(name, _)| format!("{method} {path} query {name}")),
        );
        facts.insert(format!("{method} {path} status {status}"));
        add_fields(&format!("{method} {path} body "), &exchange.call.body, &mut facts);
        let place =
            if status < 400 { format!("{method} {path} {status} ") } else { "error ".to_owned() };
        add_fields(&place, &exchange.body, &mut facts);
    }
    facts
}

/// An OpenAPI document.
struct Document(Value);

impl Document {
    fn resolved<'a>(&'a self, node: &'a Value) -> &'a Value {
        let target = node
            .get("$ref")
            .and_then(Value::as_str)
            .and_then(|reference| self.0.pointer(reference.strip_prefix('#')?));
        target.unwrap_or(node)
    }

    /// Checks `value` against `schema`. Stricter than the document: a field that the schema does not name is an error.
    fn check_value(&self, value: &Value, schema: &Value) -> Result<()> {
        let schema = self.resolved(schema);
        // Of several alternatives, the first is the one that the client and the double mean.
        if let Some(first) =
            ["/allOf/0", "/oneOf/0", "/anyOf/0"].iter().find_map(|pointer| schema.pointer(pointer))
        {
            return self.check_value(value, first);
        }
        let is_nullable = value.is_null() && text_at(schema, "/nullable") == "true";
        ensure!(
            is_nullable || text_at(schema, "/type") == type_of(value),
            "{value} is no {}",
            text_at(schema, "/type")
        );
        ensure!(
            schema
                .get("enum")
                .and_then(Value::as_array)
                .is_none_or(|allowed| allowed.contains(value)),
            "{value} is not allowed"
        );
        ensure!(
            text_at(schema, "/format") != "uuid"
                || value.as_str().is_some_and(|text| text.len() == 36),
            "{value} is no UUID"
        );
        for key in schema
            .get("required")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
        {
            ensure!(value.get(key).is_some(), "{key} is missing");
        }
        for item in value.as_array().into_iter().flatten() {
            self.check_value(item, schema.get("items").context("no items")?)?;
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            let known = schema
                .pointer(&format!("/properties/{key}"))
                .with_context(|| format!("there is no field {key}"))?;
            self.check_value(field, known).with_context(|| key.clone())?;
        }
        Ok(())
    }

    fn check(&self, exchange: &Exchange) -> Result<()> {
        let (method, path) = exchange.operation();
        let is_excepted = |fact: String| {
            BEYOND_THE_DOCUMENT
                .iter()
                .any(|exception| exception.0 == format!("{method} {path} {fact}"))
        };
        let operation = self
            .0
            .get("paths")
            .and_then(|paths| paths.get(&path)?.get(method.to_lowercase()))
            .context("no such operation")?;
        let header =
            text_at(&self.0, "/components/securitySchemes/x_auth_token/name").to_lowercase();
        ensure!(exchange.call.header(&header).is_some(), "the key is not in {header}");
        for (name, value) in
            exchange.call.parameters().filter(|(name, _)| !is_excepted(format!("query {name}")))
        {
            let mut parameters = operation
                .get("parameters")
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
                .map(|parameter| self.resolved(parameter));
            let parameter = parameters
                .find(|parameter| text_at(parameter, "/name") == name)
                .with_context(|| format!("no parameter {name}"))?;
            if let Some(maximum) = parameter.pointer("/schema/maximum").and_then(Value::as_u64) {
                ensure!(value.parse::<u64>()? <= maximum, "{name} is over {maximum}");
            }
        }
        let schema_of =
            |node: &'_ Value| node.pointer("/content/application~1json/schema").cloned();
        match operation.get("requestBody").and_then(schema_of) {
            Some(schema) => self.check_value(&exchange.call.body, &schema).context("request")?,
            None => ensure!(exchange.call.body.is_null(), "the request has a body"),
        }
        let schema = match operation.pointer(&format!("/responses/{}", exchange.status)) {
            Some(response) => schema_of(response),
            None if is_excepted(format!("status {}", exchange.status)) => {
                self.0.pointer("/components/schemas/Error").cloned()
            }
            None => bail!("no status {}", exchange.status),
        };
        match schema {
            Some(schema) => self.check_value(&exchange.body, &schema).context("response"),
            None if exchange.body.is_null() => Ok(()),
            None => bail!("the response has a body"),
        }
    }
}

#[test]
fn client_and_double_match_the_api_contract() -> Result<()> {
    let (exchanges, path) = (exchanges()?, root().join("tests/golden/metal-contract.txt"));
    let line = |fact: String| match BEYOND_THE_DOCUMENT.iter().find(|exception| exception.0 == fact)
    {
        Some((_, reason)) => format!("{fact}   # not in the document: {reason}\n"),
        None => fact + "\n",
    };
    let head = "# What the client and the double use of the Equinix Metal API. Written by tests/netns/cloud/contract.rs, after a check against\n\
                # its OpenAPI document (github.com/equinix-labs/metal-go, spec/oas3.patched, commit c497ae5e).\n";
    let text = head.to_owned() + &facts(&exchanges).into_iter().map(line).collect::<String>();
    if let Some(document) = std::env::var_os("METAL_OPENAPI") {
        let document =
            Document(serde_saphyr::from_str(&std::fs::read_to_string(root().join(document))?)?);
        for exchange in &exchanges {
            document.check(exchange).with_context(|| format!("{:?}", exchange.operation()))?;
        }
        std::fs::write(&path, &text)?;
    }
    let confirmed = std::fs::read_to_string(&path)?;
    let differing = |one: &str, other: &str| {
        one.lines()
            .filter(|line| !other.lines().any(|other_line| other_line == *line))
            .collect::<Vec<_>>()
            .join("\n")
    };
    ensure!(
        text == confirmed,
        "not confirmed:\n{}\nnot used any more:\n{}",
        differing(&text, &confirmed),
        differing(&confirmed, &text)
    );
    Ok(())
}
