#!/usr/bin/env bash
# build.sh [quick | extended | images]: compiles tests, the programs and the test runner, static and with the profile dev. It leaves in
# target/test: bin/ with the programs, and artifacts.json with cargo's list of what it built.
#
#   quick      only the tests of `make test`
#   extended   all tests, with the pure packages optimised: for CI, `make test-extended`, `make gate` and `make soak`
#   images     all tests, as without an argument, and both images in target/test/images
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

OUTPUT=target/test
unset REGISTRY KUBE_VIP_IMAGE # the manifests name localhost
choose_platform native
BUILT=${CARGO_TARGET_DIR:-target}/$TARGET/debug

# The binaries are those that have unit tests. --bins would build the fuzz targets, too.
UNIT_TESTS=(--lib --bin={probe,runner,failover-chart} --test={unit,first-seeds})
LONG_TESTS=(--test={apiserver,cluster,compatibility,netns,packaging,simulation})
# cargo builds the program of a package only together with such a test of it.
PROGRAM_TESTS=()
for file in */tests/*.rs; do PROGRAM_TESTS+=(--test "$(basename "$file" .rs)"); done

case ${1:-} in
  quick) TARGETS=("${UNIT_TESTS[@]}" --test '*-quick') ;;
  extended) TARGETS=("${UNIT_TESTS[@]}" "${LONG_TESTS[@]}" --config tests/optimised.toml) ;;
  images | '') TARGETS=("${UNIT_TESTS[@]}" "${LONG_TESTS[@]}") ;;
  *) die "the argument is quick, extended or images, not \"$1\"" ;;
esac

mkdir -p "$OUTPUT/bin"
exec 9>"$OUTPUT/build.lock"
flock 9

packaging/cargo.sh native test --workspace --locked --no-run "${TARGETS[@]}" "${PROGRAM_TESTS[@]}" \
  --message-format json-render-diagnostics >"$OUTPUT/artifacts.new"
mv "$OUTPUT/artifacts.new" "$OUTPUT/artifacts.json"

# Without symbols an image is half the size, and each node unpacks one.
for program in "${PROGRAMS[@]}" "$PLUGIN" runner; do
  # After a change between the optimised build and the other, the wanted program may be the older one.
  if [[ $BUILT/$program -nt $OUTPUT/bin/$program || $BUILT/$program -ot $OUTPUT/bin/$program ]]; then
    strip -o "$OUTPUT/bin/.$program" "$BUILT/$program"
    touch --reference "$BUILT/$program" "$OUTPUT/bin/.$program"
    mv "$OUTPUT/bin/.$program" "$OUTPUT/bin/$program"
  fi
done

[[ ${1:-} != images ]] || packaging/images.sh "$OUTPUT/images" "$OUTPUT/bin"
