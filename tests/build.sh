#!/usr/bin/env bash
# build.sh [images]: the one build of the tests. It compiles all tests, the programs and the test runner, static and with the profile dev, and leaves
# in target/test: bin/ with the programs, artifacts.json with cargo's list of what it built, and with `images` both images in images/.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

OUTPUT=target/test
unset REGISTRY KUBE_VIP_IMAGE # the manifests name localhost
choose_platform native
BUILT=${CARGO_TARGET_DIR:-target}/$TARGET/debug

mkdir -p "$OUTPUT/bin"
exec 9>"$OUTPUT/build.lock"
flock 9

# The binaries are those that have unit tests. --bins would build the fuzz targets, too.
TARGETS=(--lib --test '*' --bin probe --bin runner --bin failover-chart)
packaging/cargo.sh native test --workspace --locked --no-run "${TARGETS[@]}" --message-format json-render-diagnostics >"$OUTPUT/artifacts.new"
mv "$OUTPUT/artifacts.new" "$OUTPUT/artifacts.json"

# Without debug information an image is a third of the size, and each node unpacks one.
for program in "${PROGRAMS[@]}" "$PLUGIN" runner; do
  if [[ $BUILT/$program -nt $OUTPUT/bin/$program ]]; then
    strip -o "$OUTPUT/bin/.$program" "$BUILT/$program"
    mv "$OUTPUT/bin/.$program" "$OUTPUT/bin/$program"
  fi
done

[[ ${1:-} != images ]] || packaging/images.sh "$OUTPUT/images" "$OUTPUT/bin"
