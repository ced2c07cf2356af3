# shellcheck shell=bash
# The programs and images of the cluster, fetched or compiled once for each version of Kubernetes (sourced by bed.sh).

KUBERNETES_PROGRAMS=(kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubeadm kubectl)
CONTAINERD_PROGRAMS=(containerd containerd-shim-runc-v2 ctr)

# build [COMMAND...]: COMMAND, a `cargo build`, runs at the same time.
build() {
  local crates_known=yes compiles=''
  # cargo passes over what it compiled before, and does not say in advance how much that is.
  ! compgen -G "${CARGO_TARGET_DIR:-$HERE/../../target}/*/debug" >/dev/null || crates_known=''
  (($# == 0)) || start "$@"
  is_built || one_at_a_time build
  if ! is_built; then
    rm -rf "$BED_VERSIONS"
    mkdir -p "$BED_BIN" "$BED_IMG" "$BED_VERSIONS/src"
    if ! unpack; then
      [[ -z ${PACKAGES_ONLY:-} ]] || die "Kubernetes $KUBERNETES is not to be had from packages; COMPILE_TOOLS=1 compiles it"
      need_go
      say "Kubernetes $KUBERNETES, etcd and containerd are compiled, once: on two cores this takes about 20 minutes"
      compiles=yes
      start compile
    fi
  fi
  ((${#WORKING[@]} == 0)) || finish compiling count_packages "$@"
  if ! is_built; then
    make_images
    rm -rf "$BED_VERSIONS/src"
    touch "$BED_VERSIONS/complete"
    say "built: $BED_VERSIONS"
  fi
  next_one
}

is_built() { [[ -e $BED_VERSIONS/complete ]]; }

unpack() {
  conda_client >/dev/null && has_apt || return 1
  say "unpacking Kubernetes $KUBERNETES of conda-forge, etcd and containerd of Debian"
  from_conda "$BED_BIN" "kubernetes-server=$KUBERNETES kubernetes-client=$KUBERNETES" "${KUBERNETES_PROGRAMS[@]}" &&
    from_debian "$BED_BIN" 'etcd-server containerd' etcd "${CONTAINERD_PROGRAMS[@]}"
}

# count_packages [COMMAND...]: of Go, and of Rust where COMMAND compiles all of that; nothing while the number is not known.
count_packages() {
  if [[ -n $compiles ]]; then
    [[ -e $BED_VERSIONS/src/packages ]] || return 0
  else
    [[ -n $crates_known ]] || return 0
  fi
  {
    cat "$BED_VERSIONS/src/packages" 2>/dev/null || true
    (($# == 0)) || [[ -z $crates_known ]] || list_crates
  } | wc -l
}

# Where this fails, `cargo build` fails too, and says why.
list_crates() {
  { cargo tree --locked --package tools --package announcer --package cloud-provider --edges normal,build --prefix none 2>/dev/null || true; } |
    sed 's/ (.*//' | sort -u
}

# kubeadm chooses the flags of etcd by the tag of its image.
etcd_tag() { "$BED_BIN/etcd" --version | sed -n 's/^etcd Version: \(.*\)/\1-0/p'; }
