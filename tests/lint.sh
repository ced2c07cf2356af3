#!/usr/bin/env bash
# lint.sh [PART...]: format, clippy, rustdoc, shell, workflows, and dependencies (their licences and sources); or these parts alone.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh
. tests/setup/unpack.sh

# Its own folder, so that tests can be built and run at the same time: cargo locks the one it builds in.
export CARGO_TARGET_DIR=$PWD/target/lint
# Fuzz targets are compiled and not linked: the library that they need, which is C++, is not built.
export CUSTOM_LIBFUZZER_PATH=/nowhere/libFuzzer.a
PATH=$(tests/setup.sh path):$PATH

lint() {
  local scripts
  case $1 in
    format) cargo fmt --all --check ;;
    clippy)
      cargo clippy --workspace --all-targets --locked -- -D warnings
      # --all-targets leaves out the tests that a plain `cargo test` does not run.
      cargo clippy --workspace --test '*' --locked -- -D warnings
      ;;
    rustdoc) RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet ;;
    shell)
      type -P shellcheck >/dev/null || unpack_set lint
      mapfile -t scripts < <(find tests tools packaging manifests -name '*.sh')
      shellcheck -x "${scripts[@]}" packaging/debian/p* packaging/lld/ld tests/bed/config/systemctl .ci/run
      ;;
    workflows) "$(tools/program.sh actionlint)" .github/workflows/*.yaml ;;
    dependencies) "$(tools/program.sh cargo-deny)" --log-level error check licenses bans sources ;;
    *) die "there is no part \"$1\"" ;;
  esac
}

(($# > 0)) || set -- format clippy rustdoc shell workflows dependencies
for part in "$@"; do
  say "$part"
  lint "$part"
done
