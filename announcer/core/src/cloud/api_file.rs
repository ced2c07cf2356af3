//! Any cloud, by a file of named requests (docs/reference/cloud-api-file.md): builds the requests and reads the responses.

mod parse;

use crate::cloud::template::{self, PROVIDER_ID, Variables};
use crate::cloud::{CloudApi, Limits, Observation};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use types::address::Vip;
use types::cloud_request::{Method, Request, text_at};
use types::kubernetes::NodeName;
use types::text::printable;

/// Limit of the pages of one list.
const MAX_PAGES: u32 = 20;
/// Limit of the bytes of a saved value.
const MAX_SAVED_LENGTH: usize = 256;

/// A checked cloud API file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiFile {
    /// Time limits.
    pub limits: Limits,
    /// Names of the files with the secrets in its headers.
    pub secrets: Vec<String>,
    /// A request has the placeholder `{providerID}`.
    pub uses_provider_id: bool,
    prepare: Vec<RequestTemplate>,
    look: RequestTemplate,
    done: Condition,
    moving: Option<Condition>,
    /// A move starts only if the result of the look meets it.
    possible: Option<Condition>,
    moves: Vec<RequestTemplate>,
}

impl ApiFile {
    /// Returns what is allowed and probably a mistake.
    #[must_use]
    pub fn warnings(&self) -> BTreeSet<String> {
        let requests = self.prepare.iter().chain([&self.look]).chain(&self.moves);
        let headers = requests.flat_map(|request| &request.headers);
        let warning = |header: &(String, String)| {
            let (name, value) = header;
            let is_scheme = ["bearer", "basic", "token"].contains(&value.to_lowercase().as_str());
            let lacks_key = is_scheme && name.eq_ignore_ascii_case("authorization");
            (value.is_empty() || lacks_key).then(|| {
                format!("the header {name} has no value; write a key as {{secret:FILE}}, such as \"Bearer {{secret:token}}\"")
            })
        };
        headers.filter_map(warning).collect()
    }
}

/// A request with placeholders, and what to do with its response.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RequestTemplate {
    name: String,
    method: Method,
    url: String,
    headers: Vec<(String, String)>,
    body: Option<Value>,
    timeout: Duration,
    accepted: Vec<u16>,
    select: Option<Selection>,
    /// Names of placeholders, each with the JSON pointer of its value.
    save: Vec<(String, String)>,
    /// It is sent only if the result of the look meets `when`, and does not meet `unless`.
    when: Option<Condition>,
    unless: Option<Condition>,
}

/// Picks one item of a list in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Selection {
    /// JSON pointer of the list.
    list: String,
    filter: Condition,
    /// Number of items from which another page may follow.
    page_size: Option<usize>,
}

/// JSON pointers, each with the values that it may have. All of them have to match.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Condition(Vec<(String, Vec<String>)>);

impl Condition {
    /// Returns the condition with its placeholders replaced.
    fn filled(&self, variables: &Variables) -> Result<Self, String> {
        let mut filled = self.clone();
        for value in filled.0.iter_mut().flat_map(|(_, values)| values) {
            *value = template::fill_text(value, variables)?;
        }
        Ok(filled)
    }

    fn is_met_by(&self, item: &Value) -> bool {
        self.mismatch(item, equals_or_contains_ip).is_none()
    }

    /// Returns the first pointer that has none of its values in `item`, with those.
    fn mismatch(
        &self,
        item: &Value,
        is_equal: fn(&str, &str) -> bool,
    ) -> Option<&(String, Vec<String>)> {
        self.0.iter().find(|(pointer, values)| {
            let found = text_at(item, pointer);
            !values.iter().any(|expected| is_equal(&found, expected))
        })
    }

    fn uses_node_name(&self) -> bool {
        let values = self.0.iter().flat_map(|(_, values)| values);
        values.flat_map(|value| template::placeholders(value)).any(|name| name == "node")
    }
}

/// Compares texts. An IP address equals its other spellings, and a prefix that contains it.
fn equals_or_contains_ip(found: &str, expected: &str) -> bool {
    let Ok(address) = expected.parse::<IpAddr>() else { return found == expected };
    found.parse() == Ok(address)
        || found.parse::<IpNet>().is_ok_and(|network| network.contains(&address))
}

impl RequestTemplate {
    fn build(&self, variables: &Variables) -> Result<Request, String> {
        let build = || {
            let mut request =
                Request::new(&self.name, self.method, template::fill_url(&self.url, variables)?);
            for (name, value) in &self.headers {
                request.headers.push((name.clone(), template::fill_header(value, variables)?));
            }
            if let Some(mut body) = self.body.clone() {
                template::fill_json(&mut body, variables)?;
                request.body = Some(body.to_string());
            }
            Ok(Request { timeout: self.timeout, accepted: self.accepted.clone(), ..request })
        };
        build().map_err(|error: String| self.error(&error))
    }

    fn error(&self, reason: &str) -> String {
        format!("request \"{}\": {reason}", self.name)
    }

    /// Returns the selected item of `body`; `None` if it may be on the next page.
    fn select<'a>(
        &self,
        body: &'a Value,
        page: u32,
        variables: &Variables,
    ) -> Result<Option<&'a Value>, String> {
        let Some(Selection { list, filter, page_size }) = &self.select else {
            return Ok(Some(body));
        };
        let items = body.pointer(list).and_then(Value::as_array);
        let items =
            items.ok_or_else(|| self.error(&format!("the response has no list at {list:?}")))?;
        let (is_by_name, filter) = (filter.uses_node_name(), filter.filled(variables)?);
        // Names of Nodes are in lower case, whatever the server is called.
        let is_equal: fn(&str, &str) -> bool =
            if is_by_name && !items.iter().any(|item| filter.is_met_by(item)) {
                str::eq_ignore_ascii_case
            } else {
                equals_or_contains_ip
            };
        let mut found = items.iter().filter(|item| filter.mismatch(item, is_equal).is_none());
        let (count, pages) = match (found.next(), found.next()) {
            (Some(item), None) => return Ok(Some(item)),
            (Some(_), Some(_)) => ("more than one", String::new()),
            (None, _) if page_size.is_none_or(|size| items.len() < size) => ("no", String::new()),
            (None, _) if page < MAX_PAGES => return Ok(None),
            (None, _) => ("no", format!(" on the first {MAX_PAGES} pages")),
        };
        let wanted: Vec<_> = filter
            .0
            .iter()
            .map(|(pointer, values)| format!("{pointer} = {}", values.join(" or ")))
            .collect();
        Err(self.error(&format!("{list} has {count} item with {}{pages}", wanted.join(" and "))))
    }

    fn save_variables(&self, item: &Value, variables: &mut Variables) -> Result<(), String> {
        for (name, pointer) in &self.save {
            let value = text_at(item, pointer);
            if !(1..=MAX_SAVED_LENGTH).contains(&value.len()) {
                let reason = format!(
                    "the value at {pointer:?} is missing or longer than {MAX_SAVED_LENGTH} bytes"
                );
                return Err(self.error(&reason));
            }
            variables.insert(name.clone(), value);
        }
        Ok(())
    }
}

/// The cloud of an [`ApiFile`], for one node.
#[derive(Debug, Clone)]
pub struct FileCloud {
    file: ApiFile,
    variables: Variables,
    /// Number of the requests in `prepare` that have succeeded, and the page of the next one.
    prepared: usize,
    page: u32,
}

impl FileCloud {
    /// Creates the cloud for `node`.
    #[must_use]
    pub fn new(file: ApiFile, node: &NodeName) -> Self {
        let mut variables = Variables::new();
        variables.insert("node".to_owned(), node.0.clone());
        Self { file, variables, prepared: 0, page: 1 }
    }

    fn variables(&self, vip: Option<Vip>, page: u32) -> Variables {
        let mut variables = self.variables.clone();
        variables.insert("page".to_owned(), page.to_string());
        variables.extend(vip.map(|vip| ("address".to_owned(), vip.to_string())));
        variables
    }
}

impl CloudApi for FileCloud {
    fn prepare(&self) -> Result<Option<Request>, String> {
        if self.file.uses_provider_id {
            // Checked here, so that every node reports a missing ID before it has to move an address.
            template::fill_text("{providerID}", &self.variables)?;
        }
        self.file
            .prepare
            .get(self.prepared)
            .map(|request| request.build(&self.variables(None, self.page)))
            .transpose()
    }

    fn read_prepare_response(&mut self, body: &Value) -> Result<(), String> {
        let Some(request) = self.file.prepare.get(self.prepared) else { return Ok(()) };
        let page = std::mem::replace(&mut self.page, 1);
        match request.select(body, page, &self.variables(None, page))? {
            Some(item) => {
                request.save_variables(item, &mut self.variables)?;
                self.prepared += 1;
            }
            None => self.page = page + 1,
        }
        Ok(())
    }

    fn look(&self, vip: Vip, page: u32) -> Result<Request, String> {
        self.file.look.build(&self.variables(Some(vip), page))
    }

    fn read_lookup(&self, vip: Vip, page: u32, body: &Value) -> Result<Observation, String> {
        let ApiFile { look, done, moving, possible, moves, .. } = &self.file;
        let mut variables = self.variables(Some(vip), page);
        let Some(item) = look.select(body, page, &variables)? else {
            return Ok(Observation::NextPage);
        };
        let is_met = |condition: Option<&Condition>, variables: &Variables| {
            condition
                .map(|condition| condition.filled(variables).map(|filled| filled.is_met_by(item)))
                .transpose()
        };
        if is_met(moving.as_ref(), &variables)? == Some(true) {
            return Ok(Observation::Moving);
        }
        if is_met(Some(done), &variables)? == Some(true) {
            return Ok(Observation::Assigned);
        }
        if let Some(possible) = possible
            && let Some((pointer, values)) =
                possible.filled(&variables)?.mismatch(item, equals_or_contains_ip)
        {
            let found = text_at(item, pointer);
            return Ok(Observation::Impossible(format!(
                "the address has {pointer} = {}, but this node requires {}",
                printable(&found, MAX_SAVED_LENGTH),
                values.join(" or ")
            )));
        }
        look.save_variables(item, &mut variables)?;
        let mut requests = Vec::new();
        for request in moves {
            let (when, unless) = (request.when.as_ref(), request.unless.as_ref());
            if is_met(when, &variables)? != Some(false) && is_met(unless, &variables)? != Some(true)
            {
                requests.push(request.build(&variables)?);
            }
        }
        if requests.is_empty() {
            return Err(
                "it is not assigned to this node, and the conditions exclude every request in move"
                    .to_owned(),
            );
        }
        Ok(Observation::NotAssigned(requests))
    }

    /// Keeps the part after the last slash: clouds write `hcloud://123` or `aws:///zone/i-123`.
    fn set_provider_id(&mut self, provider_id: &str) {
        if let Some(id) = provider_id.rsplit('/').next().filter(|id| !id.is_empty()) {
            self.variables.insert(PROVIDER_ID.to_owned(), id.to_owned());
        }
    }
}
