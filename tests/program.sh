#!/usr/bin/env bash
# go-program.sh [NAME]: prints the path of a program that tests use, built from its Go module. It is built once, outside the checkout.
# Without NAME all that `make test` needs are built.
set -euo pipefail
HELM=v4.3.2
PROMETHEUS=v0.316.0
KUBE_VIP=v1.2.2 # the original
METALLB=v0.16.1
TOOLS=${KUBE_VIP_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/kube-vip-tools}

FLAGS=()
case ${1:-} in
  helm) PACKAGE=helm.sh/helm/v4/cmd/helm VERSION=$HELM ;;
  prometheus | promtool)
    PACKAGE=github.com/prometheus/prometheus/cmd/$1 VERSION=$PROMETHEUS
    FLAGS=(-tags 'remove_all_sd,enable_kubernetes_sd') # without most service discoveries it is built in half the time
    ;;
  kube-vip) PACKAGE=github.com/kube-vip/kube-vip VERSION=$KUBE_VIP ;;
  speaker) PACKAGE=go.universe.tf/metallb/speaker VERSION=$METALLB ;;
  '')
    for name in helm promtool prometheus; do "$0" "$name"; done
    exit
    ;;
  *)
    echo "go-program.sh: no program \"$1\"" >&2
    exit 2
    ;;
esac
PROGRAM=$TOOLS/$1-$VERSION/$1

if [[ ! -x $PROGRAM ]]; then
  mkdir -p "$TOOLS"
  exec 9>"$TOOLS/$1.lock"
  flock 9 # one builds, the others wait
fi
if [[ ! -x $PROGRAM ]]; then
  echo "building $1 $VERSION, once" >&2
  SOURCE=$(mktemp -d)
  trap 'rm -rf "$SOURCE"' EXIT
  export GOFLAGS='-mod=mod -buildvcs=false' GOTOOLCHAIN=local CGO_ENABLED=0
  cd "$SOURCE"
  go mod init tool >&2
  # a module that only requires the program: `go install` refuses modules with replaced dependencies
  go get "${FLAGS[@]}" "$PACKAGE@$VERSION" >"$SOURCE/log" 2>&1 || { tail -n 30 "$SOURCE/log" >&2; exit 1; }
  go build -trimpath -ldflags '-s -w' "${FLAGS[@]}" -o "$SOURCE/$1" "$PACKAGE" >&2
  mkdir -p "$(dirname "$PROGRAM")"
  mv "$SOURCE/$1" "$PROGRAM"
fi
echo "$PROGRAM"
