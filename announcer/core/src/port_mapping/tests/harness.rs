//! A client and a router on a clock that is a counter.

use super::router::{Entry, PUBLIC, Router, link};
use crate::port_mapping::Reply;
use crate::port_mapping::client::{Client, Input, Output};
use crate::port_mapping::record::{MappingKey, MappingSpec, Method};
use std::collections::BTreeMap;
use std::time::Duration;
use types::hash::hash64;
use types::kubernetes::ServiceKey;
use types::state_machine::{StateMachine, Time};

pub(super) fn spec() -> MappingSpec {
    MappingSpec {
        cluster: "uid".to_owned(),
        service: ServiceKey::new("shop", "web"),
        lease_seconds: 3600,
        allow_other_port: false,
        recorded: None,
        remove: false,
    }
}

pub(super) fn foreign() -> Entry {
    Entry {
        client: "192.0.2.99".parse().unwrap(),
        port: 80,
        description: "game".to_owned(),
        expires_at: u64::MAX,
    }
}

#[derive(Debug, Default)]
pub(super) struct Harness {
    pub(super) client: Client,
    pub(super) router: Router,
    pub(super) specs: BTreeMap<MappingKey, MappingSpec>,
    pub(super) loss_percent: u64,
    pub(super) seed: u64,
    reply: Option<(Time, Reply)>,
    now: Time,
}

impl Harness {
    pub(super) fn new(methods: &[Method]) -> Self {
        let router = Router {
            methods: methods.to_vec(),
            external_address: Some(PUBLIC),
            ..Router::default()
        };
        Self { router, ..Self::default() }
    }

    pub(super) fn random(&mut self, limit: u64) -> u64 {
        self.seed = hash64(&self.seed.to_be_bytes());
        self.seed % limit
    }

    pub(super) fn set(&mut self, key: &str, spec: MappingSpec) {
        self.specs.insert(MappingKey::parse(key).unwrap(), spec);
        self.plan(self.specs.clone());
    }

    fn plan(&mut self, specs: BTreeMap<MappingKey, MappingSpec>) {
        let outputs = self.client.handle_input(self.now, Input::Planned(link(), specs));
        self.execute(outputs);
    }

    /// Hands all mappings to another client, which knows only what Services record.
    pub(super) fn move_to_other_node(&mut self) {
        for (key, outcome) in self.client.outcomes() {
            self.specs.get_mut(&key).unwrap().recorded = outcome.grant;
        }
        self.plan(BTreeMap::new());
        assert!(
            self.reply.is_none() && self.client.next_timeout().is_none(),
            "the former owner goes on"
        );
        self.client = Client::default();
        self.plan(self.specs.clone());
    }

    fn execute(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            let was_open = self.reply.take().is_some();
            assert_eq!(was_open, output == Output::Cancel, "one request at a time");
            let Output::Send(request) = output else { continue };
            let [arrives, returns] = [(); 2].map(|()| self.random(100) >= self.loss_percent);
            let reply = arrives
                .then(|| self.router.answer(&request))
                .filter(|_| returns)
                .unwrap_or(Reply::None);
            let delay = Duration::from_millis(if reply == Reply::None { 2000 } else { 10 });
            self.reply = Some((self.now + delay, reply));
        }
    }

    fn advance(&mut self, to: Time) {
        self.now = self.now.max(to);
        self.router.advance(self.now.since_start().as_secs());
    }

    /// Lets time pass, and returns the requests since the last call.
    pub(super) fn run(&mut self, seconds: u64) -> Vec<String> {
        let end = self.now + Duration::from_secs(seconds);
        for _ in 0..200 + 10 * seconds {
            let next =
                self.reply.as_ref().map(|(at, _)| *at).or_else(|| self.client.next_timeout());
            let Some(next) = next.filter(|at| *at <= end) else {
                self.advance(end);
                return std::mem::take(&mut self.router.log);
            };
            self.advance(next);
            let outputs = match self.reply.take() {
                Some((_, reply)) => self.client.handle_input(self.now, Input::Replied(reply)),
                None => self.client.handle_timeout(self.now),
            };
            self.execute(outputs);
        }
        panic!("the client never pauses: {self:?}");
    }
}
