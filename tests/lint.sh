#!/usr/bin/env bash
# lint.sh [rust]: format, clippy, documentation, shell scripts, workflows, licences and sources of dependencies; or the first two alone.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

# Its own folder, so that tests can be built and run at the same time: cargo locks the one it builds in.
export CARGO_TARGET_DIR=$PWD/target/lint
# Fuzz targets are compiled and not linked: the library that they need, which is C++, is not built.
export CUSTOM_LIBFUZZER_PATH=/nowhere/libFuzzer.a

say "format"
cargo fmt --all --check
say "clippy"
cargo clippy --workspace --all-targets --locked -- -D warnings
[[ ${1:-} != rust ]] || exit 0
say "documentation"
RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet
say "shell scripts"
mapfile -t SCRIPTS < <(find tests tools packaging manifests -name '*.sh')
shellcheck -x "${SCRIPTS[@]}" packaging/debian/p* packaging/lld/ld tests/bed/config/systemctl .ci/run
say "workflows"
"$(tools/program.sh actionlint)" .github/workflows/*.yaml
say "licences, bans and sources of dependencies"
"$(tools/program.sh cargo-deny)" --log-level error check licenses bans sources
