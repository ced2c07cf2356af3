#!/usr/bin/env bash
# Installs or upgrades both programs on the cluster of the current kubeconfig (docs/guides/install.md).
#   make install RANGE=192.168.0.200-192.168.0.220 NODES="root@n1 root@n2 root@n3"
#   make install RANGE=192.168.0.200-192.168.0.220 REGISTRY=registry.example.com/team
# NODES may begin with the options of load-images.sh. BUILT=FOLDER takes kube-vip.tar and kube-vip-cloud-provider.tar from there, and builds nothing.
#
# People run this on a Mac, too: it needs no jq, and nothing newer than bash 3.2.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

RANGE=${RANGE:-} NODES=${NODES:-} BUILT=${BUILT:-} REGISTRY=${REGISTRY:-}
VERSION=v$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
PROGRAMS=(kube-vip kube-vip-cloud-provider)
WORKLOADS=(statefulset/kube-vip-cloud-provider daemonset/kube-vip-ds)
PLUGIN=$(type -P kubectl-vip || true)

step() { printf '\n== %s\n' "$*"; }

die() {
  echo "make install: $*" >&2
  exit 1
}

has() { type -P "$1" >/dev/null; }

in_system() { kubectl --namespace kube-system "$@"; }

# query OBJECT TEMPLATE: nothing if the object does not exist.
query() { in_system get --ignore-not-found "$1" --output "go-template=$2"; }

name_cluster() {
  local context server
  has kubectl || die "kubectl is not in the PATH"
  context=$(kubectl config current-context) || die "there is no current kubeconfig; set KUBECONFIG"
  server=$(kubectl config view --minify --output 'jsonpath={.clusters[0].cluster.server}')
  echo "Cluster: $context at $server"
  kubectl get nodes --request-timeout=20s || die "cannot list the nodes of this cluster"
}

# A second installation beside another would answer for the same addresses.
check_other_installations() {
  local workloads
  workloads=$(kubectl get daemonsets,deployments --all-namespaces --no-headers \
    --output 'custom-columns=:.kind,:.metadata.namespace,:.metadata.name,:.spec.template.spec.containers[0].image')
  workloads=$(awk '$4 ~ /(^|\/)kube-vip(-cloud-provider|-iptables)?[:@]/ { print $1, $2 "/" $3 }' <<<"$workloads" |
    grep -vx 'DaemonSet kube-system/kube-vip\(-cp\)\{0,1\}-ds' || true)
  [[ -z $workloads ]] ||
    die "${workloads//$'\n'/, }: installed in another way; see docs/guides/upgrade.md, or for the original docs/guides/migrate-from-kube-vip.md"
}

# `kubectl apply` would remove the settings of a manifest that `kube-vip manifest` has printed, such as those of BGP.
check_own_settings() {
  local settings='{{range (index .spec.template.spec.containers 0).env}}{{.name}}={{.value}}{{"\n"}}{{end}}' present applied lost
  present=$(query daemonset/kube-vip-ds "$settings")
  [[ -n $present ]] || return 0
  applied=$(kubectl apply --dry-run=server --filename manifests/announcer.yaml \
    --output "go-template={{range .items}}{{if eq .kind \"DaemonSet\"}}$settings{{end}}{{end}}")
  lost=$(grep -vxF -- "$applied" <<<"$present" | cut -d = -f 1 | xargs || true)
  [[ -z $lost ]] || die "this would change your settings of the DaemonSet kube-vip-ds ($lost); upgrade it as docs/guides/upgrade.md says"
}

# shellcheck disable=SC2016 # variables of the template
pool_keys() { query configmap/kubevip '{{range $key, $value := .data}}{{$key}}{{"\n"}}{{end}}' | sed -nE '/^(cidr|range|pool)-/p' | xargs; }

# Kubernetes does not know the length of the prefix, so a node is asked if one is named.
show_subnet() {
  local addresses subnet='' ssh
  addresses=$(kubectl get nodes --output 'jsonpath={.items[*].status.addresses[?(@.type=="InternalIP")].address}')
  echo "Addresses of the nodes: $addresses"
  if [[ -n $NODES ]]; then
    read -ra ssh <<<"${SSH:-ssh}"
    subnet=$("${ssh[@]}" "${NODES##* }" ip route show proto kernel </dev/null |
      awk -v nodes=" $addresses " '{ for (i = 2; i < NF; i++) if ($i == "src" && index(nodes, " " $(i + 1) " ")) print $1 }' | xargs) || true
  fi
  if [[ -z $subnet ]]; then
    subnet=$(tr ' ' '\n' <<<"$addresses" | sed -n 's/^\([0-9.]*\)\.[0-9]*$/\1.0\/24/p' | sort -u | xargs)
    subnet=${subnet:+probably $subnet}
  fi
  [[ -z $subnet ]] || echo "Their subnet: $subnet"
}

check_arguments() {
  local element='[0-9a-fA-F.:]*[.:][0-9a-fA-F.:]*(/[0-9]+|-[0-9a-fA-F]*[.:][0-9a-fA-F.:]*)?'
  if [[ -z $POOLS ]]; then
    show_subnet
    [[ -n $RANGE ]] || die "nothing was changed. Choose addresses of that subnet that no host and no DHCP server uses, and add RANGE=FIRST-LAST"
    [[ ${RANGE// /} =~ ^$element(,$element)*$ ]] || die "RANGE=$RANGE is no range; write it like 192.168.0.200-192.168.0.220"
  fi
  [[ -n $NODES$REGISTRY ]] || die 'say where the images go: NODES="root@n1 root@n2" for ssh to all nodes, or REGISTRY=registry.example.com/team'
  [[ -z $NODES || -z $REGISTRY ]] || die "NODES and REGISTRY are both set; give only one of them"
  [[ -z $REGISTRY ]] || manifests/print.sh "$REGISTRY" >/dev/null
}

nodes_platform() {
  local architectures
  architectures=$(kubectl get nodes --output 'jsonpath={.items[*].status.nodeInfo.architecture}' | tr ' ' '\n' | sort -u | xargs)
  case $architectures in
    amd64 | arm64) echo "linux/$architectures" ;;
    arm) echo linux/arm/v7 ;;
    *) die "the nodes have the architectures \"$architectures\"; docs/guides/install.md#your-registry says how to build for several" ;;
  esac
}

own_platform() { uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/; s/armv[78].*/arm\/v7/; s/^/linux\//'; }

build_with_rust() {
  if [[ $1 == "$(own_platform)" ]]; then
    make --no-print-directory images PLATFORM=native
    BUILT=target/images PLUGIN=$PWD/target/release/kubectl-vip
  else
    make --no-print-directory toolchain images PLATFORM="$1"
    BUILT=target/${1//\//-}/images
  fi
}

# build_with_dockerfiles BUILDER PLATFORM
build_with_dockerfiles() {
  local program file
  BUILT=target/images
  mkdir -p "$BUILT"
  for program in "${PROGRAMS[@]}"; do
    if [[ $program == kube-vip ]]; then file=Dockerfile.announcer; else file=Dockerfile.ccm; fi
    "$1" build --platform "$2" --file "$file" --tag "$PREFIX/$program:$VERSION" --build-arg "KUBE_VIP_IMAGE=$PREFIX/kube-vip:$VERSION" .
    rm -f "$BUILT/$program.tar"
    "$1" save --output "$BUILT/$program.tar" "$PREFIX/$program:$VERSION"
  done
}

build_images() {
  local platform
  platform=$(nodes_platform)
  step "Building the images for $platform"
  if [[ $(uname) == Linux ]] && has cargo && packaging/images.sh --check 2>/dev/null; then
    build_with_rust "$platform"
  elif has docker; then
    build_with_dockerfiles docker "$platform"
  elif has podman; then
    build_with_dockerfiles podman "$platform"
  else
    die "cannot build the images: install Docker or podman, or on Linux Rust and buildah"
  fi
}

# push PROGRAM: prints the digest that the registry has for its image.
push() {
  local name=$PREFIX/$1:$VERSION archive=$BUILT/$1.tar tool loaded
  tool=$(PATH=$PATH:$(tests/setup.sh path 2>/dev/null) type -P buildah podman docker | head -n 1) || true
  case ${tool##*/} in
    docker)
      loaded=$(docker load --input "$archive" | sed -n 's/^Loaded image: //p')
      docker tag "$loaded" "$name"
      docker push "$name" | tee /dev/stderr | grep -o 'sha256:[0-9a-f]*' | tail -n 1
      ;;
    '') die "cannot push the images: install buildah, podman or Docker" ;;
    *)
      # With a storage of its own, so that nothing of the user's is touched.
      set -- "$tool" --root "$WORK/storage" --runroot "$WORK/run" --storage-driver vfs
      loaded=$("$@" pull --quiet --signature-policy "$WORK/policy.json" "docker-archive:$archive")
      "$@" push --quiet --signature-policy "$WORK/policy.json" --digestfile "$WORK/digest" "$loaded" "docker://$name" >&2 || return
      cat "$WORK/digest"
      ;;
  esac
}

# Leaves the manifests in $WORK/manifests.yaml.
deliver_images() {
  local program digest nodes
  manifests/print.sh "$PREFIX" >"$WORK/manifests.yaml"
  if [[ -z $REGISTRY ]]; then
    step "Bringing the images to the nodes"
    read -ra nodes <<<"$NODES"
    manifests/load-images.sh "$BUILT/kube-vip.tar" "$BUILT/kube-vip-cloud-provider.tar" "${nodes[@]}"
    return
  fi
  step "Pushing the images to $PREFIX"
  echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$WORK/policy.json" # images that were made a moment ago
  for program in "${PROGRAMS[@]}"; do
    digest=$(push "$program") || die "cannot push $program; log in to the registry first"
    # Nodes do not pull a tag again that they have.
    sed -i.before "s#/$program:$VERSION\"#/$program:$VERSION@$digest\"#" "$WORK/manifests.yaml"
  done
}

# A second run would not correct a typing error, so the pool is checked before it is created.
check_range() {
  [[ -z $POOLS && -n $PLUGIN ]] || return 0
  in_system create configmap kubevip --from-literal "range-global=$RANGE" --dry-run=client --output yaml >"$WORK/pools.yaml"
  "$PLUGIN" check -f "$WORK/pools.yaml" >"$WORK/check.txt" 2>&1 || die "RANGE=$RANGE cannot be used: $(cat "$WORK/check.txt")"
}

generation() { query "$1" '{{.metadata.generation}}'; }

apply_manifests() {
  local before=() index
  step "Applying the manifests"
  for index in 0 1; do before[index]=$(generation "${WORKLOADS[index]}"); done
  kubectl apply --filename "$WORK/manifests.yaml"
  [[ -z $REGISTRY ]] || return 0
  # The images of a newer commit have the same tag, which replaces no pods.
  for index in 0 1; do
    [[ ${before[index]} != "$(generation "${WORKLOADS[index]}")" ]] || in_system rollout restart "${WORKLOADS[index]}"
  done
}

create_pool() {
  if [[ -n $POOLS ]]; then
    echo "The ConfigMap kubevip keeps its pools ($POOLS)${RANGE:+, so RANGE is not used}. To change them: kubectl -n kube-system edit configmap kubevip"
  elif [[ -n $(query configmap/kubevip '{{.metadata.name}}') ]]; then
    in_system patch configmap kubevip --type merge --patch "{\"data\": {\"range-global\": \"$RANGE\"}}"
  else
    in_system create configmap kubevip --from-literal "range-global=$RANGE"
  fi
}

await_pods() {
  local workload seconds
  step "Waiting for the pods"
  # One node after the other is upgraded.
  seconds=$((120 + 30 * $(kubectl get nodes --output name | wc -l)))
  for workload in "${WORKLOADS[@]}"; do
    in_system rollout status "$workload" --timeout="${seconds}s" && continue
    in_system get pods --output wide | sed -n '1p; /^kube-vip/p'
    die "$workload is not ready. With ErrImagePull, its node has not got the images; otherwise see docs/guides/troubleshooting.md"
  done
}

show_status() {
  if [[ -z $PLUGIN ]]; then
    step "kube-vip status, of one node; the plugin (docs/reference/kubectl-vip.md) shows all"
    in_system exec daemonset/kube-vip-ds -- /kube-vip status
    return
  fi
  step "kubectl vip status"
  # A Service without pods is no failure of the installation.
  "$PLUGIN" status || true
  has kubectl-vip || printf '\nTo get this command, copy %s into your PATH.\n' "$PLUGIN"
}

name_cluster
check_other_installations
check_own_settings
POOLS=$(pool_keys)
check_arguments
PREFIX=$(tr '[:upper:]' '[:lower:]' <<<"${REGISTRY:-localhost}")
PREFIX=${PREFIX%/}
WORK=$(mktemp -d)
trap 'chmod -R u+w "$WORK" && rm -rf "$WORK"' EXIT
[[ -n $BUILT ]] || build_images
check_range
deliver_images
apply_manifests
create_pool
await_pods
show_status
