#!/usr/bin/env bash
# build.sh FOLDER PROGRAM...: builds programs for this machine as tests/build.sh does, so that nothing is compiled twice, and puts them
# into FOLDER without debug information.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# >= 2)) || die "arguments are FOLDER PROGRAM..."
FOLDER=$1
shift
choose_platform native
unset KUBE_VIP_IMAGE # as for the tests, the manifests name localhost

# There are no examples. Asking for them makes cargo enable the features that dev-dependencies add, as it does for tests; without
# these, tokio and all that depends on it would be compiled again.
packaging/cargo.sh native build --locked --workspace --examples "${@/#/--bin=}"
mkdir -p "$FOLDER"
for program in "$@"; do
  strip --strip-debug -o "$FOLDER/.$program" "${CARGO_TARGET_DIR:-target}/$TARGET/debug/$program"
  mv "$FOLDER/.$program" "$FOLDER/$program"
done
