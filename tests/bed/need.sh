# shellcheck shell=bash
# What has to be on the machine before the test cluster can be built and started (sourced by bed.sh).

# shellcheck source=tests/setup/unpack.sh
. "$REPOSITORY/tests/setup/unpack.sh"

# What fails here says why, and what is lacking then is named at the end. The cluster itself starts without the servers.
need() {
  local set sets=(tools cluster) lacking
  [[ -n ${BED_DEMO:-} ]] || sets+=(servers)
  install_tools || true
  for set in "${sets[@]}"; do unpack_set "$set" || true; done
  # Its agent compiles programs for the kernel.
  [[ $NETWORK != cilium ]] || type -P clang-19 >/dev/null || install_debs clang-19
  # Another user starts no cluster, and needs only the programs of Kubernetes.
  ((EUID == 0)) || return 0
  lacking=$(
    lacking_programs "$INSTALLED${PACKAGE_SETS[tools]}${PACKAGE_SETS[cluster]}"
    cni_folder >/dev/null || echo containernetworking-plugins
    is_static "$(type -P busybox)" || echo busybox-static # a dynamic one would find no libraries in an image
  )
  [[ -z $lacking ]] || die "missing on this machine: ${lacking//$'\n'/, } (docs/development/test-setup.md)"
}
