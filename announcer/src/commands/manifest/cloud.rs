//! The files of a cloud in a manifest. They have its API key, so they are mounted and never printed.

use super::{ManifestKind, Target};
use announcer_core::cloud::options::{CLOUD_API_FILE, METAL, NOTIFY_COMMAND, PROVIDER_CONFIG};
use announcer_core::manifest::{Credentials, SecretDir};
use announcer_core::model::options::mountable_parent_dir;
use std::path::Path;
use types::settings::ParsedSettings;

/// Path of the settings of Equinix Metal, as in the manifests of kube-vip.
pub(super) const METAL_CONFIG_PATH: &str = "/etc/cloud-sa/cloud-sa.json";

/// Directory of the certificate authorities in the image.
const CA_DIRECTORY: &str = "/etc/ssl/certs";

/// The file of `provider-config` or `cloudAPIFile`, whose directory the pod mounts.
pub(super) struct CloudMount {
    is_metal: bool,
    directory: String,
    file: String,
}

impl CloudMount {
    /// Returns the file that the options name, and adds the errors of options that a manifest cannot have.
    pub(super) fn from_options(
        options: &mut ParsedSettings,
        errors: &mut Vec<String>,
    ) -> Option<Self> {
        if options.text(&NOTIFY_COMMAND).is_some() {
            let message = "notifyCommand (vip_notify_command): the image has no shell and no other programs; use cloudAPIFile, \
                           or run kube-vip as a service of the host";
            errors.push(message.to_owned());
        }
        let is_metal = options.get(&METAL);
        let setting = if is_metal { PROVIDER_CONFIG.setting } else { CLOUD_API_FILE.setting };
        let path = options.text(&setting)?;
        let directory = mountable_parent_dir(path).and_then(Path::to_str);
        let Some((directory, file)) = directory.zip(Path::new(path).file_name()) else {
            errors.push(format!(
                "{}: the directory of {path:?} is mounted; use an absolute path to a file below a directory, without \"..\" and colons",
                setting.name()
            ));
            return None;
        };
        if Path::new(CA_DIRECTORY).starts_with(directory) {
            errors.push(format!(
                "{}: a mount at {directory} would hide the certificates of the image; use a directory of its own, such as /etc/kube-vip-cloud",
                setting.name()
            ));
            return None;
        }
        Some(Self {
            is_metal,
            directory: directory.to_owned(),
            file: file.to_string_lossy().into_owned(),
        })
    }

    /// Returns the volume.
    pub(super) fn secret_dir(&self) -> SecretDir {
        let directory = self.directory.clone();
        if self.is_metal { SecretDir::metal(directory) } else { SecretDir::cloud_api(directory) }
    }

    /// Returns what has to be done so that the pod finds the files.
    pub(super) fn hint(&self, namespace: &str, target: &Target) -> String {
        let Self { is_metal, directory, file } = self;
        let from_host = match &target.credentials {
            Credentials::Kubeconfig { dir } => {
                target.kind != ManifestKind::DaemonSet || Path::new(directory).starts_with(dir)
            }
            Credentials::ServiceAccount | Credentials::None => false,
        };
        let (contents, more) = match is_metal {
            true => ("with apiKey, projectID and base-url", ""),
            false => ("and the files of its secrets", " --from-file=token"),
        };
        if from_host {
            return format!(
                "the pod reads {file} {contents} from the directory {directory} of its host; put them there on each node"
            );
        }
        format!(
            "the pod reads {file} {contents} from a Secret; create it: kubectl -n {namespace} create secret generic {} --from-file={file}{more}",
            self.secret_dir().secret
        )
    }
}
