//! What all doubles of cloud APIs have in common: the form of a call, and the faults that can happen to it.

use crate::rng::Rng;
use serde_json::{Value, json};
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::cloud_request::{HeaderPart, Request, Response};

/// The only key that the doubles accept.
pub const API_KEY: &str = "key-of-the-double";

/// An HTTP request as a server sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The method.
    pub method: String,
    /// Path and query.
    pub target: String,
    /// Headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body; `null` if there is none.
    pub body: Value,
}

impl Call {
    /// Returns `request` as it arrives when every secret is [`API_KEY`].
    #[must_use]
    pub fn of(request: &Request) -> Self {
        let text = |part: &HeaderPart| match part {
            HeaderPart::Text(text) => text.clone(),
            HeaderPart::Secret(_) => API_KEY.to_owned(),
        };
        Self {
            method: request.method.name().to_owned(),
            target: format!("/{}", request.url.splitn(4, '/').nth(3).unwrap_or_default()),
            headers: request
                .headers
                .iter()
                .map(|(name, parts)| (name.to_lowercase(), parts.iter().map(text).collect()))
                .collect(),
            body: request
                .body
                .as_deref()
                .and_then(|body| serde_json::from_str(body).ok())
                .unwrap_or_default(),
        }
    }

    /// Returns the segments of the path.
    #[must_use]
    pub fn path(&self) -> Vec<&str> {
        self.target.split('?').next().unwrap_or_default().split('/').skip(1).collect()
    }

    /// Returns the names and values in the query.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        self.target
            .split_once('?')
            .into_iter()
            .flat_map(|(_, query)| query.split('&'))
            .filter_map(|pair| pair.split_once('='))
    }

    /// Returns a value in the query.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters().find(|parameter| parameter.0 == name).map(|parameter| parameter.1)
    }

    /// Returns a number in the query.
    #[must_use]
    pub fn number(&self, name: &str) -> Option<usize> {
        self.parameter(name)?.parse().ok()
    }

    /// Returns the value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().rev().find(|header| header.0 == name).map(|header| header.1.as_str())
    }
}

/// The double of an API.
pub trait Double: Debug + Send + 'static {
    /// Executes `call`.
    fn handle(&mut self, call: &Call) -> Response;

    /// Returns the name of the server that traffic to `address` reaches.
    fn server_of(&self, address: Ipv4Addr) -> Option<String>;
}

/// Returns a response with a JSON body, or none for `null`.
#[must_use]
pub fn respond(status: u16, body: &Value) -> Response {
    Response {
        status,
        body: if body.is_null() { String::new() } else { body.to_string() },
        retry_after: None,
    }
}

/// What goes wrong with one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// It is not executed, and gets this status.
    Rejected(u16),
    /// It is executed, and gets status 500.
    ErrorAfterWork,
    /// It is executed, and gets no response.
    ResponseLost,
    /// It is not executed, and gets no response.
    RequestLost,
}

impl Fault {
    /// Returns any fault.
    pub fn any(rng: &mut Rng) -> Self {
        let statuses = [401, 403, 404, 422, 429, 500, 502, 503];
        match rng.between(0, statuses.len() + 5) {
            0 | 1 => Self::ErrorAfterWork,
            2..=4 => Self::ResponseLost,
            5 => Self::RequestLost,
            number => Self::Rejected(statuses.get(number - 6).copied().unwrap_or(500)),
        }
    }

    /// Lets `double` handle `call` with this fault. Returns the response, if there is one.
    pub fn apply(self, double: &mut dyn Double, call: &Call) -> Option<Response> {
        if matches!(self, Self::ErrorAfterWork | Self::ResponseLost) {
            double.handle(call);
        }
        Some(match self {
            Self::ResponseLost | Self::RequestLost => return None,
            Self::Rejected(401) => {
                respond(401, &json!({"error": format!("invalid token {API_KEY}")}))
            }
            Self::Rejected(502) => Response {
                status: 502,
                body: "<html>Bad Gateway</html>".to_owned(),
                retry_after: None,
            },
            Self::Rejected(status @ (429 | 503)) => Response {
                retry_after: Some(Duration::from_secs(2)),
                ..respond(status, &json!({"errors": ["try again later"]}))
            },
            Self::Rejected(status) => respond(status, &json!({"errors": ["rejected on purpose"]})),
            Self::ErrorAfterWork => respond(500, &json!({"errors": ["something went wrong"]})),
        })
    }
}
