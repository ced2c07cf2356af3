//! Messages between raft peers (docs/development/raft-protocol.md).

use crate::net::tls;
use crate::raft::store::RaftTypes;
use announcer_core::election::frame::HelloKey;
use announcer_core::raft::{OwnerRecords, RecordWrite};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use openraft::{LogId, Vote};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use types::kubernetes::NodeName;

/// First bytes of a connection, inside TLS if there is a key.
pub(super) const PREAMBLE: &[u8; 16] = b"kube-vip raft 1\n";
/// Limit of a message.
const MAX_MESSAGE: u32 = 64 << 10;

/// A connection, with or without TLS.
pub(super) type Stream = Box<dyn ByteStream>;

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Both ends of TLS between peers.
#[derive(Clone)]
pub(super) struct Encryption {
    pub(super) connector: TlsConnector,
    pub(super) acceptor: TlsAcceptor,
}

impl Encryption {
    pub(super) fn new(key: &HelloKey) -> Result<Self, rustls::Error> {
        let (connector, acceptor) = tls::shared_key_endpoints(&key.derive("raft"))?;
        Ok(Self { connector, acceptor })
    }
}

/// A request with its sender.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub(super) from: NodeName,
    pub(super) request: Request,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Request {
    Vote(VoteRequest<u64>),
    Append(AppendEntriesRequest<RaftTypes>),
    Snapshot {
        vote: Vote<u64>,
        last_log_id: Option<LogId<u64>>,
        records: OwnerRecords,
    },
    /// An entry for the leader to append.
    Write(RecordWrite),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Response {
    Vote(VoteResponse<u64>),
    Append(AppendEntriesResponse<u64>),
    Snapshot(Vote<u64>),
    /// The entry was received; that says nothing about its commit.
    Write,
    /// The peer cannot answer yet.
    Later,
    /// The request is wrong, or the configurations of both peers differ.
    Refused(String),
}

/// Sends a message: its length in four bytes, and JSON.
pub(super) async fn send(stream: &mut Stream, message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &json].concat()).await?;
    stream.flush().await
}

/// Receives a message.
pub(super) async fn receive<T: DeserializeOwned>(stream: &mut Stream) -> io::Result<T> {
    let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
    let length = stream.read_u32().await?;
    if length > MAX_MESSAGE {
        return Err(invalid("its message is too long"));
    }
    let mut json = vec![0; length as usize];
    stream.read_exact(&mut json).await?;
    serde_json::from_slice(&json).map_err(|_| invalid("its message cannot be decoded"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::collections::BTreeMap;

    /// Whether `value` has all of `recorded`. Fields may be added: peers ignore those that they do not know.
    fn contains(value: &Value, recorded: &Value) -> bool {
        match (value, recorded) {
            (Value::Object(fields), Value::Object(old)) => {
                old.iter().all(|(name, old)| fields.get(name).is_some_and(|new| contains(new, old)))
            }
            (Value::Array(items), Value::Array(old)) => {
                items.len() == old.len()
                    && items.iter().zip(old).all(|(new, old)| contains(new, old))
            }
            _ => value == recorded,
        }
    }

    fn encoded_again<T: Serialize + DeserializeOwned>(message: &Value) -> Value {
        serde_json::to_value(serde_json::from_str::<T>(&message.to_string()).unwrap()).unwrap()
    }

    #[test]
    fn messages_of_the_last_release_round_trip() {
        let versions =
            std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/compatibility"));
        let paths = versions.unwrap().map(|version| version.unwrap().path().join("raft.json"));
        let recordings: Vec<_> =
            paths.filter_map(|path| std::fs::read_to_string(path).ok()).collect();
        assert!(!recordings.is_empty());
        for text in recordings {
            for (kind, message) in serde_json::from_str::<BTreeMap<String, Value>>(&text).unwrap() {
                let again = if kind.starts_with("request") {
                    encoded_again::<Envelope>(&message)
                } else {
                    encoded_again::<Response>(&message)
                };
                assert!(contains(&again, &message), "{kind}: {message} became {again}");
            }
        }
    }
}
