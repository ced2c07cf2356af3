#!/usr/bin/env bash
# test.sh [STAGE...]: everything that is tested, or these stages ("segment", "control plane", …) and what they need.
#
# Stages with real peers follow each other: on a segment without processor time, addresses rightly move. Lints and what needs no clock run
# beside them, with the processor time that they leave. The run ends at the first stage that fails; it closes with the seconds of each stage
# and one line of what ran. The output of each stage is kept in target/test.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/bed/common.sh

export KUBE_VIP_BIN_DIR=$PWD/target/test/bin KUBE_VIP_IMAGES=$PWD/target/test/images
unset REGISTRY KUBE_VIP_IMAGE # the manifests name localhost
# A stated share of the long counts; `make soak` runs all of them.
export SIMULATION_SEEDS=${SIMULATION_SEEDS:-5000}
# What has failed says where; a backtrace of each would hide the sentences.
export RUST_BACKTRACE=0
# All tests are built with the same features, so that every dependency is compiled once.
TEST=(cargo test --workspace --locked)
# libtest prints the seconds of each test, but the option is not stable yet: its programs run with a variable that the compiler does not see.
TIMES=(-Zunstable-options --report-time)
TARGET=$(rustc --version --verbose | sed -n 's/^host: //p' | tr a-z- A-Z_)
export "CARGO_TARGET_${TARGET}_RUNNER=env RUSTC_BOOTSTRAP=1"
OUTPUT=target/test
WANTED=("$@")
# Version 1 of cgroups has a hierarchy for processors, version 2 one for all.
IDLE_CGROUP=/sys/fs/cgroup/cpu/kube-vip-tests
[[ -d ${IDLE_CGROUP%/*} ]] || IDLE_CGROUP=/sys/fs/cgroup/kube-vip-tests
BACKGROUND=() # process groups

# tests PROGRAM THREADS [FILTER...]
tests() { "${TEST[@]}" --test "$1" -- "${TIMES[@]}" --test-threads="$2" "${@:3}"; }

# unit_tests pure|acting: of the packages that have no clock, or of the others. Choosing packages would make cargo choose other features.
unit_tests() {
  local package program kind
  "${TEST[@]}" --lib --no-run --message-format json-render-diagnostics |
    sed -n 's/.*"manifest_path":"\([^"]*\)\/Cargo.toml".*"test":true},"features".*"executable":"\([^"]*\)".*/\1\t\2/p' >"$WORK/$1" || return
  [[ -s $WORK/$1 ]] || die "cargo has named no test programs"
  while IFS=$'\t' read -r package program; do
    if [[ -e $package/clippy.toml ]]; then kind=pure; else kind=acting; fi
    [[ $kind != "$1" ]] || (cd "$package" && RUSTC_BOOTSTRAP=1 "$program" "${TIMES[@]}" </dev/null) || return
  done <"$WORK/$1"
}

# Before any test, because what is not packaged is compiled for minutes.
fetch_programs() {
  local program
  tests/bed/bed.sh build || return
  BED_NAME=old KUBERNETES_VERSION=oldest tests/bed/bed.sh build || return
  for program in helm mdbook prometheus promtool; do tools/program.sh "$program" || return; done
  tests/released.sh last
}

# run STAGE
run() {
  case $1 in
    "tools of this machine") tests/bed/bed.sh need ;;
    "third-party programs") fetch_programs ;;
    "test programs") "${TEST[@]}" --no-run ;;
    programs) packaging/static.sh native quick "$KUBE_VIP_BIN_DIR" "${PROGRAMS[@]}" ;;
    images) packaging/images.sh "$KUBE_VIP_IMAGES" "$KUBE_VIP_BIN_DIR" ;;
    lints) tests/lint.sh ;;
    rules) unit_tests pure ;;
    "unit tests")
      unit_tests acting || return
      # The programs that cargo builds beside the tests will do for their command lines.
      KUBE_VIP_BIN_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}/debug") \
        "${TEST[@]}" --bin probe --bin failover-chart --test unit --test documentation --test manifests --test metrics -- "${TIMES[@]}"
      ;;
    simulation) "${TEST[@]}" --test simulation -- "${TIMES[@]}" ;;
    packaging) tests packaging 2 ;;
    kernel) tests netns 2 kernel:: ;;
    "API server") tests apiserver 6 ;;
    compatibility) tests compatibility 3 ;;
    segment) tests netns 4 l2_failover:: ;;
    standalone) tests netns 5 standalone:: ;;
    platforms) tests netns 5 platforms:: ;;
    peers) tests netns 5 --skip kernel:: --skip l2_failover:: --skip standalone:: --skip platforms:: --skip booted:: ;;
    cluster)
      # shellcheck disable=SC2016 # for the inner shell
      tests/bed/bed.sh run tests/on-bed.sh bash -ec '
        "$@" --test-threads=3 services::
        "$@" --test-threads=1 disruptive::
        "$@" privilege::' - "${TEST[@]}" --test cluster -- "${TIMES[@]}"
      ;;
    "control plane")
      # These count no moves, so they can run beside the other cluster, and give way to it.
      BED_NAME=cp BED_WEIGHT=2 BED_CONTROL_PLANES=3 tests/bed/bed.sh run tests/on-bed.sh \
        "${TEST[@]}" --test cluster -- "${TIMES[@]}" --test-threads=1 \
        control_plane::{documentation,dynamic_dns,generated_manifests,node_membership::kubeadm,pod_and_daemonset}
      ;;
    lb_enable)
      # No request may fail. Beside the other cluster, health checks can time out, and a VIP that moves resets its connections.
      BED_CONTROL_PLANES=3 tests/bed/bed.sh run tests/on-bed.sh "${TEST[@]}" --test cluster -- "${TIMES[@]}" control_plane::load_balancer
      ;;
    "nothing left behind") tests/bed/leaves-nothing.sh ;;
    *) die "there is no stage \"$1\"" ;;
  esac
}

# needs STAGE: the stages that come before it, one a line.
needs() {
  case $1 in
    rules | "unit tests" | simulation | "test programs" | programs | "tools of this machine") ;;
    lints | "third-party programs") echo "tools of this machine" ;;
    images | kernel) printf '%s\n' "tools of this machine" programs ;;
    packaging | "nothing left behind") printf '%s\n' "tools of this machine" "third-party programs" ;;
    cluster | "control plane" | lb_enable) needs peers && echo images ;;
    *) needs images && echo "third-party programs" ;;
  esac
}

# stage NAME: its output is shown as it comes, and that of the background when the stage has ended, so that two do not mix.
stage() {
  local since=$SECONDS status=0
  say "== $1"
  if [[ -z ${IN_BACKGROUND_OF:-} ]]; then
    run "$1" 2>&1 | tee "$OUTPUT/$1.log" || status=$?
  else
    run "$1" >"$OUTPUT/$1.log" 2>&1 || status=$?
    flock "$WORK" tail --verbose --lines=+1 "$OUTPUT/$1.log"
  fi
  cat "$OUTPUT/$1.log" >>"$WORK/results"
  printf '%5d s  %s\n' $((SECONDS - since)) "$1" >>"$WORK/times"
  count_in_a_row "$1" "$status"
  ((status == 0)) || echo "$1" >>"$WORK/failed"
  [[ ! -e $WORK/failed ]] || exit 1 # this one, or one in the background
}

# count_in_a_row STAGE STATUS: how often it has passed since it failed last, on this machine. repeat.sh goes on from there.
count_in_a_row() {
  local file=$PASSED_IN_A_ROW/$1
  mkdir -p "$PASSED_IN_A_ROW"
  if (($2 == 0)); then echo $(($(cat "$file" 2>/dev/null || echo 0) + 1)) >"$file"; else echo 0 >"$file"; fi
}

# is_wanted STAGE: also if others need it.
is_wanted() {
  local stage
  ((${#WANTED[@]} > 0)) || return 0
  for stage in "${WANTED[@]}"; do
    [[ $stage != "$1" && $'\n'$(needs "$stage")$'\n' != *$'\n'$1$'\n'* ]] || return 0
  done
  return 1
}

# stages NAME...: those of them that are wanted.
stages() {
  local name
  for name in "$@"; do ! is_wanted "$name" || stage "$name"; done
}

# beside PRIORITY STAGE...: runs the wanted ones of these stages in the background, one after the other. PRIORITY is normal or idle.
beside() {
  local priority=$1 name names=()
  shift
  for name in "$@"; do ! is_wanted "$name" || names+=("$name"); done
  ((${#names[@]} > 0)) || return 0
  IN_BACKGROUND_OF=$WORK BACKGROUND_PRIORITY=$priority setsid "$0" "${names[@]}" &
  BACKGROUND+=($!)
}

# yield_processors: any other process that wakes takes the processor from this one and its children at once. A niceness alone
# lets them finish their time slice, in which the rank of a node for an address passes.
yield_processors() {
  renice --priority 19 $$ >/dev/null
  [[ ! -w /proc/self/autogroup ]] || echo 19 >/proc/self/autogroup # sched(7): a session has a niceness of its own
  if mkdir -p "$IDLE_CGROUP" 2>/dev/null && [[ -w $IDLE_CGROUP/cpu.idle ]]; then # Linux 5.15
    echo 1 >"$IDLE_CGROUP/cpu.idle"
    echo 0 >"$IDLE_CGROUP/cgroup.procs"
  fi
}

await_background() {
  local _
  for _ in "${BACKGROUND[@]}"; do wait -n || exit 1; done
  BACKGROUND=()
  remove_idle_cgroup
}

stop_background() {
  local group
  for group in "${BACKGROUND[@]}"; do kill -TERM -- "-$group" 2>/dev/null || true; done
  wait
  for group in "${BACKGROUND[@]}"; do
    while kill -0 -- "-$group" 2>/dev/null; do sleep 0.1; done
  done
  remove_idle_cgroup
}

# The kernel may refuse for a moment after the last process has ended. An empty cgroup that stays does no harm.
remove_idle_cgroup() { rmdir "$IDLE_CGROUP" 2>/dev/null || true; }

closing_lines() {
  local status=$?
  trap '' HUP INT TERM
  stop_background
  cat "$WORK/times"
  awk '/^test result:/ { passed += $4; failed += $6 } END { printf "test: %d passed, %d failed\n", passed, failed }' "$WORK/results"
  ((status == 0)) || echo "make test: failed in stage: $(head -n 1 "$WORK/failed" 2>/dev/null || echo "none, it was stopped")" >&2
  rm -rf "$WORK"
  exit "$status"
}

mkdir -p "$OUTPUT"
if [[ -n ${IN_BACKGROUND_OF:-} ]]; then
  WORK=$IN_BACKGROUND_OF
  [[ $BACKGROUND_PRIORITY == normal ]] || yield_processors
  for name in "${WANTED[@]}"; do stage "$name"; done
  exit
fi

WORK=$(mktemp -d)
touch "$WORK/times" "$WORK/results"
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
trap closing_lines EXIT

stages "tools of this machine"
beside normal programs # two builds, because each leaves a processor idle at its end
stages "third-party programs" "test programs"
await_background
stages images
beside normal "unit tests" packaging # these wait most of the time
stages kernel
await_background
stages "API server" # leaves no processor time
beside idle rules simulation lints
stages compatibility segment standalone platforms peers lb_enable
beside normal "control plane"
stages cluster
await_background
stages "nothing left behind"
