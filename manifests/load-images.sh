#!/usr/bin/env bash
# load-images.sh [--k3s|--rke2|--microk8s|--k0s|--ctr] [--sudo] [IMAGE.tar...] NODE...: gives images to nodes over ssh, and pins them. Without
# IMAGE.tar these are the two that `make images` leaves in target/images. It needs root on the nodes, or --sudo and sudo without a password.
#   manifests/load-images.sh root@n1 root@n2 root@n3
#
# The kubelet finds an image in the namespace k8s.io of its node's containerd. When the disk fills up it deletes unused images that are not
# pinned, and nothing could pull these again. The four distributions have a containerd of their own; --ctr, the default, is that of the host.
# The last of these options counts. k3s imports what lies in its folder of images each time it starts; so --k3s works also before k3s is installed.
#
# With --check it only tries whether the containerd of each node answers.
#
# People run this on a Mac, too: it needs no jq, and nothing newer than bash 3.2.
set -euo pipefail

BUILT=$(dirname "${BASH_SOURCE[0]}")/../target/images
K3S_IMAGES=/var/lib/rancher/k3s/agent/images
K3S_SOCKET=/run/k3s/containerd/containerd.sock
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
trap close_ssh_connections EXIT
share_ssh_connections

usage() { sed -n '2,4s/^# //p' "$0"; }

die() {
  echo "load-images.sh: $*" >&2
  exit 1
}

# json ARCHIVE FILE: a JSON file of the archive, without white space; nothing if there is none.
json() { { tar -xOf "$1" "$2" || tar -xOf "$1" "./$2" || true; } 2>/dev/null | tr -d ' \t\r\n'; }

# values KEY: the strings that KEY has anywhere in the JSON on standard input, alone or as a list; one in each line.
values() { grep -oE "\"$1\":(\"[^\"]*\"|\[[^]]*)" | cut -d : -f 2- | tr -d '["' | tr , '\n' || true; }

# image_names ARCHIVE: as containerd calls them. What `ctr images import` prints differs between its versions.
image_names() {
  local index name
  index=$(json "$1" index.json)
  if [[ $index == *io.containerd.image.name* ]]; then
    values io.containerd.image.name <<<"$index"
  elif [[ -n $index ]]; then
    values org.opencontainers.image.ref.name <<<"$index"
  else
    # Docker leaves out its default registry.
    for name in $(json "$1" manifest.json | values RepoTags); do
      case $name in
        localhost/*) ;;
        */*) [[ ${name%%/*} == *[.:]* ]] || name=docker.io/$name ;;
        *) name=docker.io/library/$name ;;
      esac
      echo "$name"
    done
  fi
}

# oci_architectures ARCHIVE FILE DEPTH: of the images that an index or a manifest leads to.
oci_architectures() {
  local content digest
  (($3 > 0)) || return 0
  content=$(json "$1" "$2" | sed 's/"layers":\[[^]]*\]//')
  values architecture <<<"$content"
  for digest in $(values digest <<<"$content"); do oci_architectures "$1" "blobs/${digest/://}" $(($3 - 1)); done
}

# architectures ARCHIVE: of its images, in one line.
architectures() {
  local config
  {
    oci_architectures "$1" index.json 4 # the index of the archive, that of the platforms, a manifest, its configuration
    for config in $(json "$1" manifest.json | values Config); do json "$1" "$config" | values architecture; done
  } | sort -u | xargs
}

# as_root NODE WORD...: ssh hands the words to a shell, so none of them may need quotes.
as_root() { on_node "$1" ${SUDO:+sudo -n} "${@:2}"; }

# node_ctr NODE ARGUMENT...
node_ctr() { as_root "$1" "${CTR[@]}" "${@:2}"; }

check_archive() {
  local names name
  [[ -r $1 ]] || die "no file $1; \`make images\` builds the images"
  names=$(image_names "$1")
  [[ -n $names ]] || die "$1 has no image with a name; save the image by its name, not by its ID"
  for name in $names; do
    [[ $name =~ ^[[:alnum:]][[:alnum:]._:/@-]*$ ]] || die "$1: \"$name\" is not the name of an image"
  done
}

# check_processor NODE: containerd may import an image for another processor, whose pods then end with "exec format error".
check_processor() {
  local machine runs image found
  machine=$(on_node "$1" uname -m </dev/null | tail -n 1) || die "$1: cannot run commands there"
  case $machine in
    x86_64) runs=amd64 ;;
    aarch64)
      runs='arm64|arm'
      # A Raspberry Pi may have a 32-bit system under a 64-bit kernel.
      if [[ $(on_node "$1" getconf LONG_BIT </dev/null 2>/dev/null) == 32 ]]; then
        machine='aarch64 with a 32-bit system'
        runs=arm
      fi
      ;;
    armv[78]*) runs=arm ;;
    *) runs=$machine ;;
  esac
  for image in "${IMAGES[@]}"; do
    found=$(architectures "$image")
    grep -qwE "$runs" <<<"$found" ||
      die "$1 is $machine, but $image is for ${found:-no known processor}; docs/guides/images.md says how to build for another platform"
  done
}

# store_for_k3s NODE ARCHIVE: by way of another name, so that k3s never finds half a file.
store_for_k3s() {
  local file
  file=$(k3s_file "$2")
  as_root "$1" mkdir -p "$K3S_IMAGES" </dev/null || die "$1: cannot create $K3S_IMAGES"
  if ! as_root "$1" tee "$file.part" <"$2" >/dev/null || ! as_root "$1" mv "$file.part" "$file" </dev/null; then
    as_root "$1" rm -f "$file.part" </dev/null || true
    die "$1: cannot write $file"
  fi
}

k3s_file() { echo "$K3S_IMAGES/$(basename "$1" | tr -c '[:alnum:]._\n-' _)"; }

# k3s_runs NODE
k3s_runs() {
  local status=0
  as_root "$1" test -S "$K3S_SOCKET" </dev/null || status=$?
  ((status <= 1)) || die "$1: cannot find out whether k3s runs"
  return "$status"
}

# import_and_pin NODE ARCHIVE: in two steps, because `ctr images import` of containerd 1.6 has no --label.
import_and_pin() {
  local name
  if [[ -n $K3S ]]; then
    node_ctr "$1" images import "$(k3s_file "$2")" </dev/null || die "$1: cannot import $2"
  else
    node_ctr "$1" images import - <"$2" || die "$1: cannot import $2"
  fi
  for name in $(image_names "$2"); do
    node_ctr "$1" images label "$name" io.cri-containerd.pinned=pinned </dev/null >/dev/null || die "$1: cannot pin $name"
    echo "$1: $name is imported and pinned"
  done
}

# warn_of_old_containerd NODE: before 1.6.25 and 1.7.10 it stores the label, but does not tell the kubelet.
warn_of_old_containerd() {
  local version
  version=$(node_ctr "$1" version </dev/null | sed -n 's/^ *Version: *v\{0,1\}\([0-9.]*\).*/\1/p' | tail -n 1) || return 0
  case $version in
    1.[0-5].* | 1.6.? | 1.6.1? | 1.6.2[0-4] | 1.7.?)
      echo "$1: warning: containerd $version ignores the pin, so the kubelet may delete unused images; upgrade to 1.6.25, 1.7.10 or later" >&2
      ;;
  esac
}

# check_containerd NODE
check_containerd() {
  node_ctr "$1" version </dev/null >/dev/null ||
    die "$1: cannot run \"${CTR[*]}\" there. Check the name of the node; another user than root needs --sudo, and sudo without a password." \
      "More options: docs/reference/make-install.md#load-imagessh"
}

RUNTIME=--ctr K3S='' SUDO='' CHECK='' IMAGES=() NODES=()
for argument; do
  case $argument in
    --k3s | --rke2 | --microk8s | --k0s | --ctr) RUNTIME=$argument ;;
    --sudo) SUDO=yes ;;
    --check) CHECK=yes ;;
    -h | --help)
      usage
      exit
      ;;
    -*)
      usage >&2
      exit 2
      ;;
    *.tar) IMAGES+=("$argument") ;;
    *) NODES+=("$argument") ;;
  esac
done
((${#NODES[@]} > 0)) || { usage >&2; exit 2; }
case $RUNTIME in
  --k3s) K3S=yes CTR=(k3s ctr -n k8s.io) ;;
  --rke2) CTR=(/var/lib/rancher/rke2/bin/ctr --address "$K3S_SOCKET" -n k8s.io) ;;
  # It passes --namespace itself, and ctr refuses two forms of one flag. The PATH of ssh may lack the folder of snaps.
  --microk8s) CTR=(/snap/bin/microk8s ctr) ;;
  --k0s) CTR=(k0s ctr -n k8s.io) ;;
  --ctr) CTR=(ctr -n k8s.io) ;;
esac
if [[ -n $CHECK ]]; then
  for node in "${NODES[@]}"; do check_containerd "$node"; done
  exit
fi
((${#IMAGES[@]} > 0)) || IMAGES=("$BUILT"/kube-vip.tar "$BUILT"/kube-vip-cloud-provider.tar)
for image in "${IMAGES[@]}"; do check_archive "$image"; done
for node in "${NODES[@]}"; do check_processor "$node"; done

for node in "${NODES[@]}"; do
  if [[ -n $K3S ]]; then
    for image in "${IMAGES[@]}"; do store_for_k3s "$node" "$image"; done
    if ! k3s_runs "$node"; then
      echo "$node: k3s does not run; it imports the images in $K3S_IMAGES when it starts"
      continue
    fi
  fi
  for image in "${IMAGES[@]}"; do import_and_pin "$node" "$image"; done
  warn_of_old_containerd "$node"
done
