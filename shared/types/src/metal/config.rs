//! Settings of Equinix Metal in the file `cloud-sa.json` and in variables, named as Equinix's cloud controller had them.

use crate::bgp::{AsNumber, Password};
use crate::cloud_request::check_url;
use crate::metal::Location;
use crate::text::with_copy_and_paste_fault;
use serde_json::{Map, Value};

/// Keys in use, each with the variables that take precedence over it.
const KEYS: [(&str, &[&str]); 8] = [
    ("apiKey", &["METAL_API_KEY", "PACKET_API_KEY"]),
    ("projectID", &["METAL_PROJECT_ID", "PACKET_PROJECT_ID"]),
    ("base-url", &["METAL_API_URL"]),
    ("metadata-url", &["METAL_METADATA_URL"]),
    ("metro", &["METAL_METRO_NAME"]),
    ("facility", &["METAL_FACILITY_NAME", "PACKET_FACILITY_NAME"]),
    ("localASN", &["METAL_LOCAL_ASN", "PACKET_LOCAL_ASN"]),
    ("bgpPass", &["METAL_BGP_PASS"]),
];

/// The settings; each may be missing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MetalSettings {
    /// The API key.
    pub api_key: Option<Password>,
    /// The key is that of the file, so it may change while the process runs.
    pub is_key_in_file: bool,
    /// ID of the project.
    pub project_id: Option<String>,
    /// Base URL of the API. There is no default: the service has ended, and its domain may change owner.
    pub url: Option<String>,
    /// URL of the metadata of this host.
    pub metadata_url: Option<String>,
    /// Where addresses are reserved.
    pub location: Option<Location>,
    /// AS of the project, if BGP has to be enabled in it.
    pub local_as: Option<AsNumber>,
    /// BGP password of the project, if BGP has to be enabled in it.
    pub bgp_password: Option<Password>,
    /// Keys of the file that have a value and no effect.
    pub unused_keys: Vec<String>,
}

impl MetalSettings {
    /// Reads the text of the file, if there is one, and `variables`. Keys may be in any case.
    ///
    /// # Errors
    /// The file is not a JSON object, or a value is invalid. The message has no secret.
    pub fn parse(file: Option<&str>, variables: &[(String, String)]) -> Result<Self, String> {
        let fields = file.map(parse_object).transpose()?.unwrap_or_default();
        let mut values = KEYS.map(|_| None);
        let mut is_key_in_file = false;
        for ((key, names), value) in KEYS.iter().zip(&mut values) {
            let named = variables.iter().filter(|(name, _)| names.contains(&name.as_str()));
            let variable = named.map(|(_, value)| value.trim()).find(|value| !value.is_empty());
            *value = variable.map(str::to_owned).or(field(&fields, key)?);
            is_key_in_file |= *key == "apiKey" && variable.is_none() && value.is_some();
        }
        let [api_key, project_id, url, metadata_url, metro, facility, local_as, bgp_password] =
            values;
        let url_of = |key, text: Option<String>| {
            text.map(|url| parse_url(&url).map_err(|error| format!("{key}: {error}"))).transpose()
        };
        let as_number = |text: String| {
            text.parse()
                .map(AsNumber)
                .map_err(|_| format!("localASN: {text:?} is not an AS number"))
        };
        let is_unused = |(name, value): &(&String, &Value)| {
            KEYS.iter().all(|(key, _)| !key.eq_ignore_ascii_case(name))
                && !value.is_null()
                && **value != ""
        };
        Ok(Self {
            api_key: api_key.map(Password::from),
            is_key_in_file,
            project_id,
            url: url_of("base-url", url)?,
            metadata_url: url_of("metadata-url", metadata_url)?,
            location: metro.map(Location::Metro).or(facility.map(Location::Facility)),
            local_as: local_as.map(as_number).transpose()?.filter(|number| number.0 > 0),
            bgp_password: bgp_password.map(Password::from),
            unused_keys: fields
                .iter()
                .filter(is_unused)
                .map(|(name, _)| name.escape_debug().to_string())
                .collect(),
        })
    }
}

/// Parses the URL of the API or of the metadata, and removes slashes at its end.
///
/// # Errors
/// It is not an HTTP or HTTPS URL, or has a query.
pub fn parse_url(text: &str) -> Result<String, String> {
    let text = text.trim();
    check_url(text)?;
    if text.contains('?') {
        return Err("the URL must not have a query".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}

/// Returns the warning for an API URL without TLS.
#[must_use]
pub fn plain_http_warning(url: &str) -> Option<String> {
    (check_url(url) == Ok(false))
        .then(|| format!("the API key is sent unencrypted to {url}; use https"))
}

fn parse_object(text: &str) -> Result<Map<String, Value>, String> {
    match serde_json::from_str(text) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(_) => {
            Err("expected a JSON object with the keys apiKey, projectID and base-url".to_owned())
        }
        Err(error) => Err(with_copy_and_paste_fault(format!("not valid JSON: {error}"), text)),
    }
}

fn field(fields: &Map<String, Value>, key: &str) -> Result<Option<String>, String> {
    let mut found = fields.iter().filter(|(name, _)| name.eq_ignore_ascii_case(key));
    let text = match (found.next(), found.next()) {
        (Some((first, one)), Some((second, other))) if one != other => {
            return Err(format!("{first} and {second} are the same key, keep one of them"));
        }
        (None | Some((_, Value::Null)), _) => return Ok(None),
        (Some((_, Value::String(text))), _) => text.trim().to_owned(),
        (Some((_, Value::Number(number))), _) => number.to_string(),
        (Some((name, _)), _) => return Err(format!("{name}: expected a string")),
    };
    Ok(Some(text).filter(|text| !text.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "{\"apiKey\": \"s3cret\\n\", \"projectId\": \"p1\", \"localASN\": 65001,\r\n\
        \"base-url\": \"https://api.example.com/v1/\", \"facility\": \"da11\", \"eipTag\": \"cp\", \"loadbalancer\": \"\"}";

    #[test]
    fn file_of_equinixs_controller_is_read() {
        let settings = MetalSettings::parse(Some(FILE), &[]).unwrap();
        assert_eq!(settings.api_key.as_ref().map(Password::clear_text), Some("s3cret"));
        assert_eq!(settings.project_id.as_deref(), Some("p1"));
        assert_eq!(settings.url.as_deref(), Some("https://api.example.com/v1"));
        assert_eq!(settings.location, Some(Location::Facility("da11".to_owned())));
        assert_eq!((settings.local_as, settings.is_key_in_file), (Some(AsNumber(65001)), true));
        assert_eq!(settings.unused_keys, ["eipTag"]);
        assert!(!format!("{settings:?}").contains("s3cret"));
    }

    #[test]
    fn variables_take_precedence_and_there_is_no_default_url() {
        let variables =
            [("PACKET_API_KEY", "other"), ("METAL_METRO_NAME", "fr"), ("METAL_PROJECT_ID", "")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = MetalSettings::parse(Some(FILE), &variables).unwrap();
        assert_eq!(settings.api_key.as_ref().map(Password::clear_text), Some("other"));
        assert_eq!(settings.location, Some(Location::Metro("fr".to_owned())));
        assert_eq!((settings.project_id.as_deref(), settings.is_key_in_file), (Some("p1"), false));
        let without_file = MetalSettings::parse(None, &variables).unwrap();
        assert_eq!((without_file.url, without_file.metadata_url), (None, None));
    }

    #[test]
    fn errors_name_the_cause_and_never_the_key() {
        for (file, cause) in [
            (r#""s3cret""#, "expected a JSON object"),
            ("apiKey: s3cret", "not valid JSON"),
            ("{\u{201c}apiKey\u{201d}: \"s3cret\"}", "line 1 has a typographic quote"),
            (r#"{"apiKey": ["s3cret"]}"#, "apiKey: expected a string"),
            (r#"{"apiKey": "s3cret", "apikey": "b"}"#, "same key"),
            (r#"{"base-url": "api.example.com"}"#, "base-url: "),
        ] {
            let error = MetalSettings::parse(Some(file), &[]).unwrap_err();
            assert!(error.contains(cause) && !error.contains("s3cret"), "{error}");
        }
    }
}
