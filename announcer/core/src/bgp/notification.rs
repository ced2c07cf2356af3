//! NOTIFICATION, which closes a session and states the reason.

use crate::bgp::message;
use crate::bgp::message::{HEADER_LENGTH, MAX_MESSAGE_LENGTH, MessageType};
use std::fmt;

/// NOTIFICATION message (RFC 4271 section 4.5).
///
/// ```text
///  0                   1                   2                   3
///  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// | Error code    | Error subcode |   Data (variable)             |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// Error code and subcode.
    pub error_code: ErrorCode,
    /// Data, whose meaning depends on the error code; often empty.
    pub data: Vec<u8>,
}

/// Maximum length of the data in bytes.
const MAX_DATA_LENGTH: usize = MAX_MESSAGE_LENGTH - HEADER_LENGTH - 2;
/// Maximum length of a shutdown message in bytes (RFC 9003 section 2).
const MAX_SHUTDOWN_TEXT: usize = 255;

impl From<ErrorCode> for Notification {
    fn from(error_code: ErrorCode) -> Self {
        Self { error_code, data: Vec::new() }
    }
}

impl Notification {
    /// Creates a NOTIFICATION with a shutdown message (RFC 9003), which is cut after 255 bytes. `error_code` must be
    /// [`ErrorCode::ADMINISTRATIVE_SHUTDOWN`] or [`ErrorCode::ADMINISTRATIVE_RESET`]: no other error has such a text.
    #[must_use]
    pub fn with_text(error_code: ErrorCode, text: &str) -> Self {
        let text =
            text.get(..text.floor_char_boundary(MAX_SHUTDOWN_TEXT)).unwrap_or_default().as_bytes();
        let length = u8::try_from(text.len()).unwrap_or(u8::MAX);
        Self { error_code, data: [&[length], text].concat() }
    }

    /// Wraps the notification in a hard reset, so that a peer which preserves routes after a NOTIFICATION drops ours
    /// (RFC 8538 section 3.1).
    #[must_use]
    pub fn into_hard_reset(self) -> Self {
        let data =
            [&[self.error_code.code, self.error_code.subcode], self.data.as_slice()].concat();
        Self { error_code: ErrorCode::HARD_RESET, data }
    }

    /// Returns the notification inside a hard reset (RFC 8538 section 3.1); `None` if there is none, or if this is no
    /// hard reset.
    #[must_use]
    pub fn hard_reset_cause(&self) -> Option<Self> {
        match self.data.as_slice() {
            [code, subcode, data @ ..] if self.error_code == ErrorCode::HARD_RESET => Some(Self {
                error_code: ErrorCode { code: *code, subcode: *subcode },
                data: data.into(),
            }),
            _ => None,
        }
    }

    /// Returns the shutdown message (RFC 9003), if there is one. It is not escaped.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        let codes_with_text = [ErrorCode::ADMINISTRATIVE_SHUTDOWN, ErrorCode::ADMINISTRATIVE_RESET];
        let (length, rest) = self.data.split_first()?;
        let text = rest.get(..usize::from(*length)).filter(|text| !text.is_empty())?;
        codes_with_text
            .contains(&self.error_code)
            .then(|| String::from_utf8_lossy(text).into_owned())
    }

    /// Encodes the message. Data that does not fit is cut.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let data = self.data.get(..MAX_DATA_LENGTH).unwrap_or(&self.data);
        message::encode_message(
            MessageType::Notification,
            &[&[self.error_code.code, self.error_code.subcode], data],
        )
    }

    /// Parses the body; `None` if it is truncated.
    pub(super) fn decode(body: &[u8]) -> Option<Self> {
        let ([code, subcode], data) = body.split_first_chunk()?;
        Some(Self { error_code: ErrorCode { code: *code, subcode: *subcode }, data: data.to_vec() })
    }
}

/// For logs: always a single line, because the peer's text is escaped.
impl fmt::Display for Notification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error_code.fmt(f)?;
        match (self.hard_reset_cause(), self.text()) {
            (Some(inner), _) => write!(f, ": {inner}"),
            (None, Some(text)) => write!(f, ": {text:?}"),
            (None, None) => Ok(()),
        }
    }
}

/// Error code and subcode (IANA).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ErrorCode {
    /// Error code.
    pub code: u8,
    /// Error subcode; 0 is unspecific.
    pub subcode: u8,
}

/// Names of the error codes from 1, each with the names of its subcodes from 0.
const ERROR_NAMES: [(&str, &[&str]); 8] = [
    (
        "message header error",
        &["", "connection not synchronized", "bad message length", "bad message type"],
    ),
    (
        "OPEN message error",
        &[
            "",
            "unsupported version number",
            "bad peer AS",
            "bad BGP identifier",
            "unsupported optional parameter",
            "",
            "unacceptable hold time",
            "unsupported capability",
            "",
            "",
            "",
            "role mismatch",
        ],
    ),
    (
        "UPDATE message error",
        &[
            "",
            "malformed attribute list",
            "unrecognized well-known attribute",
            "missing well-known attribute",
            "attribute flags error",
            "attribute length error",
            "invalid ORIGIN attribute",
            "",
            "invalid NEXT_HOP attribute",
            "optional attribute error",
            "invalid network field",
            "malformed AS_PATH",
        ],
    ),
    ("hold timer expired", &[]),
    (
        "finite state machine error",
        &[
            "",
            "unexpected message in OpenSent state",
            "unexpected message in OpenConfirm state",
            "unexpected message in Established state",
        ],
    ),
    (
        "cease",
        &[
            "",
            "maximum number of prefixes reached",
            "administrative shutdown",
            "peer de-configured",
            "administrative reset",
            "connection rejected",
            "other configuration change",
            "connection collision resolution",
            "out of resources",
            "hard reset",
            "BFD down",
        ],
    ),
    ("ROUTE-REFRESH message error", &["", "invalid message length"]),
    ("send hold timer expired", &[]),
];

/// Defines the constants for error codes that this speaker sends or checks.
macro_rules! error_codes {
    ($($(#[$doc:meta])* $name:ident = $code:literal / $subcode:literal;)+) => {
        impl ErrorCode {$(
            $(#[$doc])*
            pub const $name: Self = Self { code: $code, subcode: $subcode };
        )+}
    };
}

error_codes! {
    /// The data is not BGP, or the stream is out of sync (RFC 4271 section 6.1).
    CONNECTION_NOT_SYNCHRONIZED = 1 / 1;
    /// Invalid message length. Data: the length, two bytes.
    BAD_MESSAGE_LENGTH = 1 / 2;
    /// Unknown message type. Data: the type, one byte.
    BAD_MESSAGE_TYPE = 1 / 3;
    /// Malformed OPEN (RFC 4271 section 6.2).
    MALFORMED_OPEN = 2 / 0;
    /// Unsupported version. Data: the supported version, two bytes.
    UNSUPPORTED_VERSION = 2 / 1;
    /// Unexpected AS, or AS 0.
    BAD_PEER_AS = 2 / 2;
    /// Identifier 0.0.0.0, or within one AS the same as ours (RFC 6286).
    BAD_BGP_IDENTIFIER = 2 / 3;
    /// Optional parameter other than capabilities.
    UNSUPPORTED_OPTIONAL_PARAMETER = 2 / 4;
    /// Hold time of one or two seconds.
    UNACCEPTABLE_HOLD_TIME = 2 / 6;
    /// The peer lacks a required capability (RFC 5492 section 3). Data: the missing capabilities, encoded as in an
    /// OPEN.
    UNSUPPORTED_CAPABILITY = 2 / 7;
    /// The BGP role of the peer does not match ours (RFC 9234 section 4.2).
    ROLE_MISMATCH = 2 / 11;
    /// Malformed UPDATE: its parts cannot be separated (RFC 4271 section 6.3).
    MALFORMED_ATTRIBUTE_LIST = 3 / 1;
    /// Malformed prefixes in an attribute.
    OPTIONAL_ATTRIBUTE_ERROR = 3 / 9;
    /// Malformed prefixes in an UPDATE.
    INVALID_NETWORK_FIELD = 3 / 10;
    /// No message arrived within the hold time (RFC 4271 section 6.5).
    HOLD_TIMER_EXPIRED = 4 / 0;
    /// Unexpected message before the OPEN (RFC 6608). Data: its type, one byte.
    UNEXPECTED_IN_OPEN_SENT = 5 / 1;
    /// Unexpected message between OPEN and KEEPALIVE.
    UNEXPECTED_IN_OPEN_CONFIRM = 5 / 2;
    /// Unexpected message in an established session.
    UNEXPECTED_IN_ESTABLISHED = 5 / 3;
    /// The session is shut down, by this process or by the peer's administrator; may have a shutdown message.
    ADMINISTRATIVE_SHUTDOWN = 6 / 2;
    /// The peer was removed from the configuration.
    PEER_DECONFIGURED = 6 / 3;
    /// The session is restarted; may have a shutdown message.
    ADMINISTRATIVE_RESET = 6 / 4;
    /// Connections from this peer are not accepted.
    CONNECTION_REJECTED = 6 / 5;
    /// The configuration of the peer has changed.
    OTHER_CONFIGURATION_CHANGE = 6 / 6;
    /// Connection closed by collision resolution: another one to the same peer is kept (RFC 4271 section 6.8).
    COLLISION_RESOLUTION = 6 / 7;
    /// Close without graceful restart (RFC 8538). Data: code, subcode and data of the actual error.
    HARD_RESET = 6 / 9;
    /// BFD reports that the peer is unreachable (RFC 9384).
    BFD_DOWN = 6 / 10;
    /// Invalid length of a ROUTE-REFRESH. Data: the whole message (RFC 7313 section 5).
    INVALID_ROUTE_REFRESH_LENGTH = 7 / 1;
    /// The peer did not read our messages for too long (RFC 9687).
    SEND_HOLD_TIMER_EXPIRED = 8 / 0;
}

impl ErrorCode {
    /// Returns the name of the error code, without the subcode.
    #[must_use]
    pub fn code_name(self) -> &'static str {
        self.name_and_subcodes().0
    }

    fn name_and_subcodes(self) -> (&'static str, &'static [&'static str]) {
        let entry = usize::from(self.code).checked_sub(1).and_then(|at| ERROR_NAMES.get(at));
        entry.copied().unwrap_or(("unknown error", &[]))
    }
}

/// For logs, for example `cease, administrative shutdown (6/2)`.
impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { code, subcode } = *self;
        let (name, subcodes) = self.name_and_subcodes();
        f.write_str(name)?;
        match subcodes.get(usize::from(subcode)).filter(|name| !name.is_empty()) {
            Some(detail) => write!(f, ", {detail} ({code}/{subcode})"),
            None => write!(f, " ({code}/{subcode})"),
        }
    }
}

#[cfg(test)]
mod tests;
