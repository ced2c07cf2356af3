//! Reads the password files that peers of the ConfigMap name.

use announcer_core::bgp::named_peers::PasswordFiles;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use shared::cloud_client::secrets::read_file;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use types::bgp::Password;
use types::pools::PASSWORD_DIRECTORY;

/// The kubelet adds and replaces the files of a Secret while the pod runs.
const READ_INTERVAL: Duration = Duration::from_secs(2);

/// Tells the planner what is in the files that `names_rx` names, and each change. It has no timer while there are none.
pub(super) async fn follow_files(
    mut names_rx: watch::Receiver<BTreeSet<String>>,
    events_tx: mpsc::Sender<Event>,
) {
    let directory = Path::new(PASSWORD_DIRECTORY);
    let mut reported = PasswordFiles::new();
    loop {
        let names = BTreeSet::clone(&names_rx.borrow_and_update());
        let mut files = PasswordFiles::new();
        for name in names {
            let password = read_password(directory, &name);
            files.insert(name, password);
        }
        if files != reported {
            reported.clone_from(&files);
            // The planner is gone only when the process ends.
            let _ = events_tx.send(Event::Feature(FeatureEvent::BgpPasswords(files))).await;
        }
        tokio::select! {
            changed = names_rx.changed() => if changed.is_err() { return },
            () = sleep(READ_INTERVAL), if !reported.is_empty() => {}
        }
    }
}

/// Returns the password in the file `name`. An error never has the contents.
fn read_password(directory: &Path, name: &str) -> Result<Password, String> {
    // Reject path traversal: the name comes from the ConfigMap, and must not select other files of the pod.
    if name.contains('/') || name.starts_with("..") {
        return Err(format!("{name:?} is not the name of an entry of a Secret"));
    }
    let path = directory.join(name);
    let text = read_file(&path)?;
    let password = text.trim_end();
    // To the kernel, an empty key means no signature.
    if password.is_empty() {
        return Err(format!("{} is empty", path.display()));
    }
    if password.len() > libc::TCP_MD5SIG_MAXKEYLEN {
        return Err(format!("{} has more than 80 bytes", path.display()));
    }
    Ok(Password::from(password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_a_usable_file_inside_the_directory_gives_a_password() {
        let outer = std::env::temp_dir().join(format!("bgp-passwords-{}", std::process::id()));
        let directory = outer.join("secret");
        fs::create_dir_all(&directory).unwrap();
        let outside = outer.join("outside");
        fs::write(&outside, "s3cret").unwrap();
        fs::write(directory.join("good"), "s3cret\n").unwrap();
        fs::write(directory.join("empty"), "\n").unwrap();
        fs::write(directory.join("long"), "s3cret".repeat(14)).unwrap();

        assert_eq!(read_password(&directory, "good").unwrap().clear_text(), "s3cret");
        for name in ["missing", "empty", "long", "", "..", "../outside", outside.to_str().unwrap()]
        {
            let error = read_password(&directory, name).unwrap_err();
            assert!(error.contains(name) && !error.contains("s3cret"), "{error}");
        }
        fs::remove_dir_all(outer).unwrap();
    }
}
