//! The user's choices in the kubeconfig files: the current context, and its namespace.

use kube::config::Kubeconfig;
use shared::kube_client::{KubeClientOptions, pod_namespace};
use std::path::{Path, PathBuf};

/// Returns the files that kubectl would read, in the order of their precedence. It skips missing ones.
pub(crate) fn read_all(explicit: Option<&Path>) -> Vec<Kubeconfig> {
    let variable = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
    let paths: Vec<PathBuf> = match (explicit, variable) {
        (Some(path), _) => vec![path.to_owned()],
        (None, Some(list)) => std::env::split_paths(&list).collect(),
        (None, None) => {
            std::env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect()
        }
    };
    // Skip files that cannot be parsed: the Kubernetes client reports them. Skip pipes, too: they can be read
    // only once, and the client has to read them.
    paths
        .iter()
        .filter(|path| path.is_file())
        .flat_map(|path| shared::kube_client::parse_kubeconfig(path))
        .collect()
}

/// Returns the name of the current context. kubectl writes an empty one where none is chosen.
pub(crate) fn current_context(files: &[Kubeconfig]) -> Option<String> {
    files.iter().find_map(|file| file.current_context.clone().filter(|name| !name.is_empty()))
}

/// Returns the namespace of the context `name`, if it has one.
pub(crate) fn namespace_of(files: &[Kubeconfig], name: &str) -> Option<String> {
    let named =
        files.iter().flat_map(|file| &file.contexts).find(|context| context.name == name)?;
    named.context.as_ref()?.namespace.clone().filter(|namespace| !namespace.is_empty())
}

/// Returns the namespace of the context, or of the pod that this runs in.
pub(crate) fn default_namespace(options: &KubeClientOptions) -> String {
    let files = read_all(options.explicit.as_deref());
    let found = if files.is_empty() {
        pod_namespace()
    } else {
        options.context.as_ref().and_then(|context| namespace_of(&files, context))
    };
    found.unwrap_or_else(|| "default".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_file_gives_the_context_and_namespace_that_the_first_lacks() {
        let texts = [
            "current-context: ''",
            "{current-context: lab, contexts: [{name: lab, context: {cluster: it, namespace: shop}}]}",
        ];
        let files = texts.map(|text| Kubeconfig::from_yaml(text).unwrap());
        assert_eq!(current_context(&files).as_deref(), Some("lab"));
        assert_eq!(namespace_of(&files, "lab").as_deref(), Some("shop"));
    }
}
