//! The limits of the YAML files that `check` and `import` read. The parser's defaults suit one
//! configuration file, not all manifests of a repository.

use serde_json::Value;

/// Most values in a file. Documents, anchors, aliases and merge keys have no lower limit.
/// Nesting keeps the default of 64 levels, which protects the stack.
const MAX_VALUES: usize = 4_000_000;

/// Parses all documents of `text`.
pub(super) fn parse_within_limits(text: &str) -> Result<Vec<Value>, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        // Otherwise more than 32 lines of comments before a list are an error.
        emit_comments: false,
        budget: serde_saphyr::budget! {
            max_nodes: MAX_VALUES,
            max_events: 2 * MAX_VALUES,
            max_documents: MAX_VALUES,
            max_anchors: MAX_VALUES,
            max_aliases: MAX_VALUES,
            max_merge_keys: MAX_VALUES,
            // One anchor may serve many objects. What aliases expand to has a limit of its own.
            enforce_alias_anchor_ratio: false,
        },
    };
    serde_saphyr::from_multiple_with_options(text, options)
}

/// Returns whether `error` says that the file is too large, rather than malformed.
pub(super) fn exceeds_limit(error: &serde_saphyr::Error) -> bool {
    use serde_saphyr::Error::{AliasReplayLimitExceeded, Budget};
    matches!(error.without_snippet(), Budget { .. } | AliasReplayLimitExceeded { .. })
}
