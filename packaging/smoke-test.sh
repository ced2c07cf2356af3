#!/usr/bin/env bash
# smoke-test.sh BINARIES...: starts the programs in each of these folders, those for another processor in qemu. A linker can make a
# program that crashes before main, which no test of the source finds.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh

(($# >= 1)) || die "arguments are BINARIES..."
choose_platform native
NATIVE=$PLATFORM
ulimit -c 0 # no core files in the checkout

# expect TEXT BINARY ARGUMENT...: the program has to end with 0, and to print TEXT.
expect() {
  local emulator='' printed
  choose_platform "$(platform_of "$2")"
  if [[ $PLATFORM != "$NATIVE" ]]; then
    emulator=qemu-${GNU%%-*}
    type -P "$emulator" >/dev/null || install_debs qemu-user
  fi
  printed=$(timeout 60 ${emulator:+"$emulator"} "${@:2}") || die "${*:2} ends with status $?"
  [[ $printed == *"$1"* ]] || die "${*:2} does not print \"$1\""
}

for folder in "$@"; do
  for program in "${PROGRAMS[@]}" "$PLUGIN"; do expect "$VERSION" "$folder/$program" --version; done
  expect "$IMAGE_REGISTRY/kube-vip:v$VERSION" "$folder/kube-vip" manifest daemonset
  echo "the programs in $folder start"
done
