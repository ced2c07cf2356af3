//! API keys. Files are read for each request, so that a changed Secret is used without a restart.

use crate::limited_read::read_text;
use std::fs::File;
use std::path::{Path, PathBuf};
use types::bgp::Password;
use types::metal::config::MetalSettings;

/// Limit of the bytes of a file with a key, a password or the settings of a cloud.
pub const MAX_FILE_SIZE: u64 = 64 << 10;

/// Where the secrets of requests are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Secrets {
    /// There is only this one, from a flag or a variable.
    Value(Password),
    /// There is only `apiKey` of this `cloud-sa.json`.
    MetalFile(PathBuf),
    /// Each is the file of its name in this directory.
    Directory(PathBuf),
}

impl Secrets {
    /// Returns the source of the key in `settings`, which were read from the file at `path` and from variables.
    #[must_use]
    pub fn from_metal_settings(settings: &MetalSettings, path: Option<&Path>) -> Option<Self> {
        match path.filter(|_| settings.is_key_in_file) {
            Some(path) => Some(Self::MetalFile(path.to_owned())),
            None => settings.api_key.clone().map(Self::Value),
        }
    }

    /// Returns the secret `name`, without white space around it.
    ///
    /// # Errors
    /// It cannot be read, is empty, or cannot be sent in a header. The message does not contain it.
    pub fn read(&self, name: &str) -> Result<String, String> {
        let (text, place) = match self {
            Self::Value(value) => (value.clear_text().to_owned(), "the API key".to_owned()),
            Self::MetalFile(path) => {
                let settings = MetalSettings::parse(Some(&read_file(path)?), &[]);
                let key = settings.map_err(|error| format!("{}: {error}", path.display()))?.api_key;
                let key = key.map(|key| key.clear_text().to_owned()).unwrap_or_default();
                (key, format!("{name} in {}", path.display()))
            }
            Self::Directory(directory) => {
                let path = directory.join(name);
                (read_file(&path)?, path.display().to_string())
            }
        };
        match text.trim() {
            "" => Err(format!("{place} is empty")),
            secret
                if secret
                    .chars()
                    .all(|character| character.is_ascii_graphic() || character == ' ') =>
            {
                Ok(secret.to_owned())
            }
            _ => Err(format!("{place} has several lines, or a character that is not ASCII")),
        }
    }
}

/// Reads a small text file, without its byte order mark.
///
/// # Errors
/// It cannot be read, is larger than 64 KiB, or is not UTF-8. The message has the path.
pub fn read_file(path: &Path) -> Result<String, String> {
    let text = File::open(path)
        .and_then(|file| read_text(file, MAX_FILE_SIZE))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    // As a part of a password, such a byte would only show in a session that never begins.
    if text.contains('\0') {
        return Err(format!("cannot read {}: it has a NUL byte; save it as UTF-8", path.display()));
    }
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}
