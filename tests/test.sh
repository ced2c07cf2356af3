#!/usr/bin/env bash
# test.sh [OPTION...] [NAME...]: sets this machine up, builds, and runs the tests of `make test`, or those with NAME in their name.
#
#   --extended       the tests of `make test-extended`; with NAME, its optimised build
#   --all            the tests of both, with that build: what CI runs
#   --variants       the tests that are left to `make gate`, with that build
#   --only PART      of these only the lints, the labs or the clusters
#   --check          the tests of `make check`; nothing is fetched or installed
#   --list           print the names, and run nothing
#   --repeat COUNT   run each test so many times
#
# The run goes on after a failure, and ends with a list of the tests that failed or could not run. REQUIRE_ALL=1 makes the latter a failure,
# too. LABS says how many labs run at once. Logs and times are kept in target/test/logs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

export KUBE_VIP_BIN_DIR=$PWD/target/test/bin KUBE_VIP_IMAGES=$PWD/target/test/images
unset REGISTRY KUBE_VIP_IMAGE # the manifests name localhost
# The runner starts the tests without cargo, which would set this.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(sed -n 's/^PROPTEST_RNG_SEED = "\(.*\)"/\1/p' .cargo/config.toml)}
# What has failed says where; a backtrace of each would hide the sentences.
export RUST_BACKTRACE=0
# The tests start kubectl and Helm thousands of times, and a third of their time would go into collecting garbage.
export GOGC=400
# Most users run `make test` once, and the cache for the next build costs a tenth of the time and 3 GB. Single tests are run after each edit.
if [[ -z $* || $* == --list || $* =~ ^--only\ [a-z]+$ ]]; then export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}; fi
RUNNER=target/test/bin/runner

# For idle.sh. It needs root and Linux 5.15.
make_idle_cgroup() {
  # Version 1 of cgroups has a hierarchy for processors, version 2 one for all.
  CGROUP=/sys/fs/cgroup/cpu/kube-vip-tests-$$
  [[ -d ${CGROUP%/*} ]] || CGROUP=/sys/fs/cgroup/kube-vip-tests-$$
  mkdir "$CGROUP" 2>/dev/null || return 0
  trap 'rmdir "$CGROUP" || true' EXIT
  if [[ -w $CGROUP/cpu.idle ]]; then
    echo 1 >"$CGROUP/cpu.idle"
    export IDLE_CGROUP=$CGROUP
  fi
}

# Builds, and tells the runner how long that took.
build() {
  local TIMEFORMAT='%R %U %S'
  mkdir -p target/test
  # In a subshell, because `time` would count a download that ends meanwhile.
  (time tests/build.sh "$BUILD" 2>&3) 3>&2 2>target/test/build-seconds || return
  KUBE_VIP_BUILD_SECONDS=$(<target/test/build-seconds)
  export KUBE_VIP_BUILD_SECONDS
}

# set_up_and_build [TIER]: downloads wait for the network, so they run beside the compiler.
set_up_and_build() {
  local status=0
  tests/setup.sh check "$@"
  env --default-signal=INT tests/setup.sh fetch "$@" &
  build || status=$?
  wait # what could not be fetched is counted at the end of the run
  return "$status"
}

# fetch_for_names ARGUMENT...: names may select tests of another tier, which need more.
fetch_for_names() {
  local selected
  [[ -n $HAS_NAMES ]] || return 0
  selected=$("$RUNNER" --list "$@")
  if [[ $BUILD != extended ]] && grep -q '^simulation::' <<<"$selected"; then say 'long simulations run several times as fast with --extended'; fi
  if grep -qvxFf <("$RUNNER" --list --all) <<<"$selected"; then
    tests/setup.sh fetch variants
  elif grep -qvxFf <("$RUNNER" --list) <<<"$selected"; then
    tests/setup.sh fetch extended
  fi
}

# Names may select any test, so all are compiled for them.
BUILD=quick HAS_NAMES='' previous=''
for argument in "$@"; do
  [[ $argument == -* || $previous == --repeat || $previous == --only ]] || BUILD='' HAS_NAMES=yes
  previous=$argument
done
if [[ " $* " =~ \ --(extended|all|variants)\  ]]; then
  BUILD=extended
  # As tests/optimised.toml has it for the build; this is for the lints.
  export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} PROPERTY_CASES=${PROPERTY_CASES:-all}
fi

case " $* " in
  *' --help '* | *' -h '*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' tests/test.sh
    exit
    ;;
  *' --check '* | *' --list '*) build ;;
  *' --variants '*) set_up_and_build variants ;;
  *' --extended '* | *' --all '*)
    set_up_and_build extended
    fetch_for_names "$@"
    ;;
  *)
    set_up_and_build
    fetch_for_names "$@"
    ;;
esac
say "built"

make_idle_cgroup
PATH=$(tests/setup.sh path):$PATH
# With a trap, bash waits until the runner has removed what the tests made.
trap : HUP INT TERM
"$RUNNER" "$@"
