#!/usr/bin/env bash
# lint.sh [PART...]: format, clippy, rustdoc, shell, workflows, and dependencies (their licences and sources); or these parts alone.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh
. tests/setup/unpack.sh

# As the tests are built, so that macros and build scripts are not compiled again.
CARGO=(packaging/cargo.sh native)
# Fuzz targets are compiled and not linked: the library that they need, which is C++, is not built.
export CUSTOM_LIBFUZZER_PATH=/nowhere/libFuzzer.a
PATH=$(tests/setup.sh path):$PATH

lint() {
  local scripts
  case $1 in
    format) cargo fmt --all --check ;;
    clippy)
      # --all-targets would check each program twice, the second time as a benchmark.
      "${CARGO[@]}" clippy --workspace --lib --bins --tests --locked -- -D warnings
      # --tests leaves out those that a plain `cargo test` does not run.
      "${CARGO[@]}" clippy --workspace --test '*' --locked -- -D warnings
      ;;
    rustdoc)
      # With --examples the dependencies have the features that clippy has checked them with. The two patterns are all programs but
      # kubectl-vip, whose pages would replace those of its library.
      RUSTDOCFLAGS="-D warnings" "${CARGO[@]}" doc --workspace --lib --examples --bin '[!k]*' --bin 'kube-vip*' --no-deps --locked --quiet
      ;;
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
