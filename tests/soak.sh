#!/usr/bin/env bash
# soak.sh [PART...]: what repeats tests with more counts or on another platform, with the programs of `make install`; or these
# parts of it. A part builds what it needs. One that fails does not stop the others; the run ends with a list of all failures. The output
# of each part is kept in target/soak. With SOAK_BUILD=test the programs are those of the tests, which saves compiling them again.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

export KUBE_VIP_BIN_DIR=$PWD/target/release KUBE_VIP_IMAGES=$PWD/target/images RUST_BACKTRACE=0
SOAK_BUILD=${SOAK_BUILD:-release}
if [[ $SOAK_BUILD == test ]]; then export KUBE_VIP_BIN_DIR=$PWD/target/test/bin KUBE_VIP_IMAGES=$PWD/target/test/images; fi
unset REGISTRY KUBE_VIP_IMAGE PLATFORM MAKEFLAGS # the programs are for this machine, and the manifests name localhost
PATH=$(tests/setup.sh path):$PATH
OUTPUT=target/soak
BED=tests/bed/bed.sh
ALSO=() # tests beside the scenario of networks
PARTS=(
  'lab-variants      the labs that CI leaves out: further peers, kernels and orders of one behaviour'
  'cluster-variants  the same on the clusters'
  'seeds             SEEDS (100000) runs of each simulation, and fewer of the slow ones unless both SIMULATION and SEEDS are set; with AFTER_CI=1 those after the seeds of CI'
  'properties        the property tests with PROPERTY_SEEDS (20) random seeds'
  'cargo-test        plain cargo test without root, CARGO_TEST_RUNS (3) times'
  'providers         STOPS (300) stops of one of two cloud providers'
  'faults            FAULTS (300) faults on a segment alone'
  'walk              WALK_SEEDS (1 to 10) walks of WALK_STEPS (150) edits and faults on real processes, WALKS_AT_ONCE (2) side by side'
  'limits            memory with 200 Services at every limit'
  'preferred         a preferred node takes its address back after a minute'
  'kills             KILLS (200) rounds of kill -9 on the cluster'
  'cuts              CUTS (100) pulled cables on the cluster, with each of two hello intervals'
  'control-plane     all tests with three control planes, also those that count moves'
  'kubeadm           a cluster that kubeadm makes through raft peers'
  'year              every control plane of a kubeadm cluster is replaced, upgraded and gets new certificates, beside a client'
  'systemd           a real systemd with networkd and DHCP: reboots of an owner, and the Debian package from installation to purge'
  'kine              the control-plane address on API servers with kine and MariaDB, as in k3s with MySQL'
  'upgrade           each of OLD_VERSIONS (all releases) stores Services and is stopped; the programs of today go on from that'
  'original          the way back to the original kube-vip and its cloud provider, and forth again'
  'gitops            Helm, kustomize, Argo CD, OpenTofu and the apply engine of Flux, with the files of examples/'
  'gateways          the Services of gateways, and Traefik with a real Gateway'
  'metallb           the migration guide, from the controller and the speakers of MetalLB'
  'e2e               the end-to-end specs of Kubernetes for load balancers, with IPv4 and with IPv6'
  'e2e-dsr           the same with svc_dsr=true, with IPv4 and kube-proxy in the modes nftables and iptables'
  'linux-5.10        the failover scenarios on the kernel of Debian 11, in a virtual machine'
  'bonds             active-backup, 802.3ad, balance-alb and a VLAN on a bridge, in that virtual machine'
  'vlans             VLAN interfaces and gateways of pools, in that virtual machine'
  'networks          kube-proxy in the modes iptables and ipvs, Flannel, Cilium, and a cluster with IPv6 alone'
  'kubernetes        whole clusters of the oldest and of the newest version'
  'arm               arm64 and armv7: wire formats and command lines in qemu-user, a VIP in a virtual machine'
  'dockerfiles       the Dockerfiles compile from source, for this machine and across'
  'laptop            a user without Rust types the lines of the README for kind, with real Docker and kind'
)

# build TARGET...: of the Makefile.
build() {
  local target
  for target in "$@"; do
    case $SOAK_BUILD:$target in
      test:static) tests/build.sh extended ;;
      test:images)
        tests/build.sh extended
        packaging/images.sh "$KUBE_VIP_IMAGES" "$KUBE_VIP_BIN_DIR"
        ;;
      *) make --no-print-directory "$target" ;;
    esac
  done
}

# test_program TARGET: prints the program with the tests of that target, from the build of `make test-extended`.
test_program() {
  tests/build.sh extended >&2
  sed -n 's/.*"name":"'"$1"'".*"executable":"\([^"]*\/deps\/[^"]*\)".*/\1/p' target/test/artifacts.json
}

# run_tests TARGET ARGUMENT...: of the package `tests`, in its folder as cargo does.
run_tests() {
  local program
  program=$(test_program "$1")
  env -C tests "$program" "${@:2}"
}

# on_cluster COMMAND...
on_cluster() {
  "$BED" build
  build images
  "$BED" run tests/on-bed.sh "$@"
}

# cluster_tests MODULE
cluster_tests() {
  local program
  program=$(test_program cluster)
  on_cluster env -C "$PWD/tests" "$program" --test-threads=1 "$1::"
}

# network_scenario VARIABLE=VALUE...: plays it on a test cluster with these settings.
network_scenario() {
  local program
  program=$(test_program cluster)
  say "$*"
  env "$@" "$BED" run tests/on-bed.sh env -C "$PWD/tests" "$program" --nocapture --test-threads=1 networks:: "${ALSO[@]}"
}

# booted_tests FILTER...: of tests/netns, on Linux 5.10.
booted_tests() {
  local program
  program=$(test_program netns)
  tests/platforms/vm.sh "$program" --test-threads=1 --nocapture "$@"
}

# netns_tests_in_vm FILTER: runs these tests on a kernel with bonds and VLANs.
netns_tests_in_vm() {
  local program
  "$BED" need
  program=$(test_program netns)
  KUBE_VIP_BIN_DIR=$PWD/target/test/bin tests/platforms/bonds.sh "$program" --test-threads=1 "$1"
}

# Runs the unit tests of the packages with property tests, with other seeds than that of .cargo/config.toml.
vary_property_seeds() {
  local round seed
  # So many rounds are worth optimising the tests themselves.
  local command=(env RUSTC_WORKSPACE_WRAPPER= cargo test --locked --quiet --config tests/optimised.toml --lib --package={announcer-{base,core,election},ipam,shared,types})
  for ((round = 1; round <= ${PROPERTY_SEEDS:-20}; round++)); do
    seed=$((RANDOM << 15 | RANDOM))
    say "round $round, seed $seed"
    if ! PROPERTY_CASES=all PROPTEST_RNG_SEED=$seed "${command[@]}"; then
      echo "the soak stops at seed $seed; again with: PROPERTY_CASES=all PROPTEST_RNG_SEED=$seed ${command[*]}"
      return 1
    fi
  done
}

# Under cargo the tests of a program share a process, and under our runner they do not. Root compiles them, because its Rust may be closed
# to other users; they run as nobody, without the programs of tests/setup.sh.
plain_cargo_test() {
  local round runner
  unset KUBE_VIP_BIN_DIR KUBE_VIP_IMAGES # the programs are those that cargo builds
  if ((EUID == 0)); then
    local as_nobody=(setpriv --reuid=65534 --regid=65534 --clear-groups env HOME=/nowhere PATH=/usr/bin:/bin)
    "${as_nobody[@]}" test -r "$PWD/Cargo.toml" || die "only root can read $PWD; run this part in a clone that others can read"
    runner=CARGO_TARGET_$(rustc --print host-tuple | tr 'a-z-' 'A-Z_')_RUNNER
    export "$runner=${as_nobody[*]}"
  fi
  for ((round = 1; round <= ${CARGO_TEST_RUNS:-3}; round++)); do
    say "round $round"
    # More threads than a small machine would take, so that more tests meet.
    RUST_TEST_THREADS=8 cargo test --locked --quiet --no-fail-fast
  done
}

upgrade_from_each_release() {
  local version status=0
  local -a versions
  read -ra versions <<<"${OLD_VERSIONS:-$(cut -d ' ' -f 1 tests/releases.txt | xargs)}"
  "$BED" build
  build static
  for version in "${versions[@]}"; do
    say "from $version"
    tests/released.sh "$version" >/dev/null
    UPGRADE_FROM=$version run_tests netns --nocapture stopped_upgrade:: || status=1
    UPGRADE_FROM=$version run_tests compatibility edited_services:: || status=1
  done
  return "$status"
}

play_seeds() {
  local arguments=("$OUTPUT/seeds-progress.json")
  if [[ -n ${AFTER_CI:-} ]]; then arguments=(--after-ci "$OUTPUT/seeds-after-ci-progress.json"); fi
  if [[ $SOAK_BUILD == test ]]; then
    tests/build.sh extended
    choose_platform native
    "${CARGO_TARGET_DIR:-target}/$TARGET/debug/seeds" "${arguments[@]}"
  else
    cargo run --locked --release --package simulation --bin seeds -- "${arguments[@]}"
  fi
}

# Plays each seed in a process of its own, with the build of the tests, and ends with one line for each.
random_walks() {
  local program seed status=0 logs=$PWD/$OUTPUT/walk
  local -a seeds
  read -ra seeds <<<"${WALK_SEEDS:-$(seq -s ' ' 10)}"
  "$BED" build
  program=$(test_program netns)
  mkdir -p "$logs"
  for seed in "${seeds[@]}"; do rm -rf "${logs:?}/$seed" "$logs/$seed.log"; done
  # shellcheck disable=SC2016 # the inner shell expands them
  local one_walk='SEED=$2 env -C tests "$0" --nocapture random_walk:: 2>&1 | tee "$1/$2.log"'
  printf '%s\n' "${seeds[@]}" | KUBE_VIP_BIN_DIR=$PWD/target/test/bin \
    xargs -n 1 -P "${WALKS_AT_ONCE:-2}" bash -o pipefail -c "$one_walk" "$program" "$logs" || status=1
  for seed in "${seeds[@]}"; do
    grep "^seed $seed: " "$logs/$seed.log" || echo "seed $seed: its cluster has not started"
  done
  return "$status"
}

# run PART
run() {
  case $1 in
    lab-variants) REQUIRE_ALL=1 tests/test.sh --variants --only labs ;;
    cluster-variants) REQUIRE_ALL=1 tests/test.sh --variants --only clusters ;;
    seeds) play_seeds ;;
    properties) vary_property_seeds ;;
    cargo-test) plain_cargo_test ;;
    providers | faults)
      "$BED" build
      build static tools
      target/release/soak "$1"
      ;;
    walk) random_walks ;;
    limits)
      "$BED" build
      # Also with SOAK_BUILD=test: the limit is for the programs of users, and those of the tests keep 30 MiB more code in memory.
      make --no-print-directory static
      KUBE_VIP_BIN_DIR=$PWD/target/release SERVICES_AT_LIMITS=200 run_tests netns --nocapture l2_failover::limits
      ;;
    preferred)
      "$BED" build
      build static
      run_tests netns l2_failover::preferred_nodes
      ;;
    kills | cuts)
      build tools
      on_cluster target/release/soak "$1"
      ;;
    control-plane)
      tools/program.sh traefik >/dev/null
      BED_CONTROL_PLANES=3 cluster_tests control_plane
      ;;
    kubeadm) BED_CONTROL_PLANES=3 BED_PEERS=1 cluster_tests kubeadm_guide ;;
    year) BED_CONTROL_PLANES=3 BED_SERVICES=1 RUST_TEST_NOCAPTURE=1 cluster_tests year ;;
    systemd)
      "$BED" build
      tests/platforms/systemd.sh fetch
      build static
      run_tests netns --nocapture --test-threads=1 platforms::systemd::
      ;;
    kine)
      "$BED" build
      tools/program.sh kine >/dev/null
      build static
      run_tests netns --nocapture platforms::kine::
      ;;
    upgrade) upgrade_from_each_release ;;
    original)
      tools/program.sh kube-vip >/dev/null # the test cluster has no route to the outside
      tools/program.sh kube-vip-cloud-provider >/dev/null
      cluster_tests disruptive::back_to_original
      ;;
    gitops)
      "$BED" build
      for tool in helm kustomize argocd redis-server tofu flux-apply; do tools/program.sh "$tool" >/dev/null; done
      build static
      run_tests netns --test-threads=1 gitops::
      ;;
    gateways)
      tools/program.sh traefik >/dev/null
      tools/program.sh gateway-api >/dev/null
      cluster_tests disruptive::gateways
      ;;
    metallb)
      tools/program.sh speaker >/dev/null # the test cluster has no route to the outside
      tools/program.sh metallb-controller >/dev/null
      build static tools
      on_cluster target/release/soak metallb
      ;;
    e2e)
      "$BED" need
      build images
      tests/e2e/e2e.sh
      ;;
    e2e-dsr)
      "$BED" need
      build images
      DSR=true tests/e2e/e2e.sh 4
      DSR=true BED_PROXY=iptables tests/e2e/e2e.sh 4
      ;;
    linux-5.10)
      "$BED" need
      build static
      booted_tests standalone::failover:: older_kernels::kernel_without older_kernels::load_balancer
      ;;
    bonds) netns_tests_in_vm bonds:: ;;
    vlans) netns_tests_in_vm kernel::vlans:: ;;
    networks)
      "$BED" build
      build images
      ALSO=(services::egress disruptive::lost_nodes disruptive::node_addresses)
      network_scenario BED_PROXY=iptables
      ALSO=(services::egress disruptive::lost_nodes::controller)
      network_scenario BED_PROXY=iptables BED_NETWORK=flannel
      ALSO=(disruptive::lost_nodes::controller)
      network_scenario BED_PROXY=iptables BED_NETWORK=cilium
      ALSO=()
      network_scenario BED_PROXY=none BED_NETWORK=cilium
      network_scenario BED_FAMILY=6
      # The kernel does not load IPVS on demand, and ipvsadm tries only /sbin/modprobe, which this machine may lack.
      MODULES=ip_vs booted_tests booted::
      ;;
    kubernetes)
      "$BED" need
      build images
      network_scenario KUBERNETES_VERSION=oldest BED_PROXY=iptables
      network_scenario KUBERNETES_VERSION=newest
      ;;
    arm) tests/platforms/arm.sh ;;
    dockerfiles) tests/platforms/dockerfiles.sh ;;
    laptop)
      build static
      tests/laptop/laptop.sh
      ;;
  esac
}

NAMES=("${PARTS[@]%% *}")
read -ra WANTED <<<"${*//,/ }"
((${#WANTED[@]} > 0)) || WANTED=("${NAMES[@]}")
for part in "${WANTED[@]}"; do
  [[ " ${NAMES[*]} " != *" $part "* ]] || continue
  printf '%s\n' "${PARTS[@]}"
  [[ $part != list ]] || exit 0
  die "there is no part \"$part\""
done

mkdir -p "$OUTPUT"
trap 'exit 130' INT
trap 'exit 143' TERM
SUMMARY=() FAILED=()
for part in "${WANTED[@]}"; do
  say "== $part"
  since=$SECONDS
  # Not as a condition, in which a part would go on after a command that fails.
  set +e
  (set -e; run "$part") 2>&1 | tee "$OUTPUT/$part.log"
  status=$?
  set -e
  if ((status == 0)); then result=passed; else result=FAILED FAILED+=("$part"); fi
  SUMMARY+=("$(printf '%6d s  %-18s%s' $((SECONDS - since)) "$part" "$result")")
done

printf '%s\n' '' "${SUMMARY[@]}"
for part in "${FAILED[@]}"; do
  printf '\n%s failed; again with "make %s PART=%s". From %s:\n' "$part" "${REPEAT_TARGET:-soak}" "$part" "$OUTPUT/$part.log"
  grep -E '^test .* FAILED|^ *[0-9]+s  FAILED|^the soak stops|^failed seeds' "$OUTPUT/$part.log" || tail -n 5 "$OUTPUT/$part.log"
done
echo "soak: $((${#WANTED[@]} - ${#FAILED[@]})) passed, ${#FAILED[@]} failed"
((${#FAILED[@]} == 0))
