#!/usr/bin/env bash
# test.sh [OPTION...] [NAME...]: sets this machine up, builds, and runs the tests of `make test`, or those with NAME in their name.
#
#   --extended       the tests of `make test-extended`; with NAME, its optimised build, which has no unit tests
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
export SIMULATION_SEEDS=${SIMULATION_SEEDS:-5000}
# The runner starts the tests without cargo, which would set this.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(sed -n 's/^PROPTEST_RNG_SEED = "\(.*\)"/\1/p' .cargo/config.toml)}
# What has failed says where; a backtrace of each would hide the sentences.
export RUST_BACKTRACE=0
# Most users run `make test` once, and the cache for the next build costs a tenth of the time and 3 GB. Single tests are run after each edit.
if [[ -z $* || $* == --list ]]; then export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}; fi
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

# set_up_and_build [extended]: downloads wait for the network, so they run beside the compiler.
set_up_and_build() {
  local status=0
  tests/setup.sh check "$@"
  env --default-signal=INT tests/setup.sh fetch "$@" &
  tests/build.sh "$BUILD" || status=$?
  wait # what could not be fetched is counted at the end of the run
  return "$status"
}

# Names may select any test, so all are compiled for them.
BUILD=quick
for argument in "$@"; do
  [[ $argument == -* || $argument =~ ^[0-9]+$ ]] || BUILD=''
done
[[ " $* " != *' --extended '* ]] || BUILD=extended

case " $* " in
  *' --help '* | *' -h '*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' tests/test.sh
    exit
    ;;
  *' --check '* | *' --list '*) tests/build.sh "$BUILD" ;;
  *' --extended '*) set_up_and_build extended ;;
  *)
    set_up_and_build
    # Names may select tests of the other tier, which need more.
    SELECTED=$("$RUNNER" --list "$@")
    if grep -q '^simulation::' <<<"$SELECTED"; then say 'long simulations run several times as fast with --extended'; fi
    if grep -qvxFf <("$RUNNER" --list) <<<"$SELECTED"; then tests/setup.sh fetch extended; fi
    ;;
esac
say "built"

make_idle_cgroup
PATH=$(tests/setup.sh path):$PATH
# With a trap, bash waits until the runner has removed what the tests made.
trap : HUP INT TERM
"$RUNNER" "$@"
