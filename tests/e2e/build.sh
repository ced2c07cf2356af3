#!/usr/bin/env bash
# build.sh: prints a folder with the programs `e2e`, the specs, and `agnhost`, which runs in their pods. They are compiled from the Go module
# of the test cluster's Kubernetes, into its cache: once, and again when this file or main.go changes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/bed/common.sh
. tests/bed/build.sh
. tests/bed/compile.sh

FOLDER=$BED_CACHE/e2e-$KUBERNETES
SOURCES=$(cat tests/e2e/{build.sh,main.go} | sha256sum)

is_compiled() { [[ -e $FOLDER/complete && $(<"$FOLDER/complete") == "$SOURCES" ]]; }

# "should work from pods" cuts its client's address at the first colon, and so cannot pass with IPv6. That one line is corrected in a copy
# of the package, because Go lets nothing replace a file of a module.
copy_specs() {
  local package
  package=$(go -C "$1" list -f '{{.Dir}}' k8s.io/kubernetes/test/e2e/network)
  install -D -m 644 -t "$1/network" "$package"/*.go
  sed -i 's/srcIP = strings.TrimSpace(strings.Split(stdout, ":")\[0\])/srcIP, _, _ = net.SplitHostPort(strings.TrimSpace(stdout))/' \
    "$1/network/loadbalancer.go"
}

compile_specs() {
  local src=$FOLDER/src
  local -x GOFLAGS='-mod=mod -buildvcs=false' GOTOOLCHAIN=local CGO_ENABLED=0
  has_go || die "the specs are compiled with Go $GO_AT_LEAST or later (found: $(go_version))"
  say "compiling the specs of Kubernetes $KUBERNETES and agnhost, once"
  rm -rf "$FOLDER"
  install -D -m 644 -t "$src" tests/e2e/main.go
  printf 'module e2e\n\ngo %s\n' "$GO_AT_LEAST" >"$src/go.mod"
  require_kubernetes "$src"
  copy_specs "$src"
  # The specs mostly wait, so they are not optimised, which shortens the build.
  go -C "$src" build -trimpath '-gcflags=all=-N -l -dwarf=false -d=gcstart=1000' -ldflags '-s -w' -o "$FOLDER/" \
    . k8s.io/kubernetes/test/images/agnhost
  rm -rf "$src"
  echo "$SOURCES" >"$FOLDER/complete"
}

is_compiled || one_at_a_time e2e
is_compiled || compile_specs >&2
echo "$FOLDER"
