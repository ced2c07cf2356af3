//! Names and words that the status document had in 0.1.0 and 0.2.0. Scripts rely on them, so each is written beside the current
//! one. They are also what is read, because every version writes them.
//!
//! Each module is for `#[serde(flatten, with = "…")]` on one field.

/// Each word for health, and its former word.
const HEALTH_WORDS: [(&str, &str); 4] =
    [("healthy", "fit"), ("excluded", "spared"), ("slow", "late"), ("unresponsive", "silent")];

/// Value that is or has words for health.
pub trait HealthText: Sized {
    /// Replaces one of these words.
    #[must_use]
    fn replace_word(&self, from: &str, to: &str) -> Self;
}

impl HealthText for String {
    fn replace_word(&self, from: &str, to: &str) -> Self {
        self.replace(from, to)
    }
}

impl HealthText for Option<String> {
    fn replace_word(&self, from: &str, to: &str) -> Self {
        self.as_ref().map(|text| text.replace(from, to))
    }
}

fn to_former_words<T: HealthText + Clone>(text: &T) -> T {
    HEALTH_WORDS.iter().fold(text.clone(), |text, (word, former)| text.replace_word(word, former))
}

fn from_former_words<T: HealthText>(text: T) -> T {
    HEALTH_WORDS.iter().fold(text, |text, (word, former)| text.replace_word(former, word))
}

macro_rules! renamed_field {
    ($module:ident, $name:literal, $former:literal) => {
        renamed_field!(
            $module,
            $name,
            $former,
            Sized,
            std::convert::identity,
            std::convert::identity
        );
    };
    ($module:ident, $name:literal, $former:literal, $bound:path, $to_former:path, $from_former:path) => {
        /// A field with a former name.
        pub mod $module {
            use serde::ser::SerializeMap;
            use serde::{Deserialize, Deserializer, Serialize, Serializer};

            /// Writes it under both names.
            pub fn serialize<T: Serialize + Clone + $bound, S: Serializer>(
                value: &T,
                serializer: S,
            ) -> Result<S::Ok, S::Error> {
                let mut fields = serializer.serialize_map(Some(2))?;
                fields.serialize_entry($name, value)?;
                fields.serialize_entry($former, &$to_former(value))?;
                fields.end()
            }

            /// Reads it under the former name.
            pub fn deserialize<'de, T: Deserialize<'de> + $bound, D: Deserializer<'de>>(
                deserializer: D,
            ) -> Result<T, D::Error> {
                #[derive(Deserialize)]
                struct Field<T> {
                    #[serde(rename = $former)]
                    value: T,
                }
                Field::deserialize(deserializer).map(|field| $from_former(field.value))
            }
        }
    };
}

macro_rules! renamed_health_field {
    ($module:ident, $name:literal, $former:literal) => {
        renamed_field!(
            $module,
            $name,
            $former,
            super::HealthText,
            super::to_former_words,
            super::from_former_words
        );
    };
}

renamed_field!(interfaces, "interfaces", "links");
renamed_field!(interface, "interface", "link");
renamed_field!(groups, "groups", "claims");
renamed_field!(group, "group", "claim");
renamed_health_field!(health, "health", "standing");
renamed_health_field!(next_health, "nextHealth", "nextStanding");

#[cfg(test)]
mod tests {
    use crate::node_status::Status;
    use serde_json::{Value, json};

    fn status_of_first_release() -> Value {
        json!({
            "node": "n1", "instance": "svc", "members": [], "notes": [],
            "links": [{
                "link": "eth0", "settled": true, "standing": "spared, control plane silent", "intervalSeconds": 0.05, "owned": 1,
            }],
            "claims": [{"claim": "vip:192.0.2.1", "link": "eth0", "addresses": [], "ours": true, "ownerSilent": false, "epoch": 1}],
        })
    }

    #[test]
    fn status_of_first_release_is_read_with_current_words() {
        let status: Status = serde_json::from_value(status_of_first_release()).unwrap();
        assert_eq!(status.interfaces[0].health, "excluded, control plane unresponsive");
        assert_eq!(status.groups[0].group, "vip:192.0.2.1");
        assert_eq!(status.groups[0].next_health, None);
    }

    #[test]
    fn status_is_written_with_current_and_former_names() {
        let mut status: Status = serde_json::from_value(status_of_first_release()).unwrap();
        status.groups[0].next_health = Some("healthy".to_owned());
        let written = serde_json::to_value(&status).unwrap();
        for (pointer, expected) in [
            ("/interfaces/0/interface", "eth0"),
            ("/links/0/link", "eth0"),
            ("/interfaces/0/health", "excluded, control plane unresponsive"),
            ("/links/0/standing", "spared, control plane silent"),
            ("/groups/0/group", "vip:192.0.2.1"),
            ("/claims/0/claim", "vip:192.0.2.1"),
            ("/groups/0/nextHealth", "healthy"),
            ("/claims/0/nextStanding", "fit"),
        ] {
            assert_eq!(written.pointer(pointer), Some(&json!(expected)), "{pointer}");
        }
        assert_eq!(serde_json::from_value::<Status>(written).unwrap(), status);
    }
}
