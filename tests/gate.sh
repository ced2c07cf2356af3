#!/usr/bin/env bash
# gate.sh [PART...]: what a round of work has to pass beside CI; or these parts of it. Each is a part of tests/soak.sh, with the build of CI.
#
# A part that has passed is not run again until a file other than the documentation changes, so a gate that was stopped goes on with
# the same command. The run ends with a table of all parts. Results are kept in target/gate, and logs in target/soak.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

RESULTS=target/gate
PARTS=(lab-variants cluster-variants upgrade gitops walk seeds)

export SOAK_BUILD=test
# `make soak` would repeat a failed part with other counts.
export REPEAT_TARGET=gate
# Every fifth seed begins with the last release.
export WALK_SEEDS='1 2 5' WALKS_AT_ONCE=2
# Thirty times the seeds of CI.
export AFTER_CI=1 SEEDS=30000
unset SIMULATION SEED WALK_STEPS OLD_VERSIONS

# Prints a hash of all files, committed or not. It leaves out the documentation, which is written while the gate runs.
hash_of_sources() {
  local file
  git -c safe.directory="$PWD" ls-files -z --cached --others --exclude-standard -- . ':!docs' ':!*.md' | sort -z |
    while IFS= read -r -d '' file; do
      if [[ -f $file ]]; then printf '%s\0' "$file"; fi
    done | xargs -0 sha256sum | sha256sum
}

forget_results_of_other_sources() {
  local sources
  sources=$(hash_of_sources) || die 'the gate needs a clone of the repository'
  if [[ -e $RESULTS/sources && $(<"$RESULTS/sources") == "$sources" ]]; then return; fi
  rm -rf "$RESULTS" target/soak/seeds-after-ci-progress.json
  mkdir -p "$RESULTS"
  echo "$sources" >"$RESULTS/sources"
}

has_passed() { grep -qs '^passed ' "$RESULTS/$1"; }

run_part() {
  local since=$SECONDS result=passed
  tests/soak.sh "$1" 8>&- || result=FAILED
  echo "$result $((SECONDS - since))" >"$RESULTS/$1"
}

# shellcheck disable=SC2317 # a trap calls it
print_table() {
  local part result seconds
  printf '\n%-18s%-9s%7s  %s\n' part result seconds log
  for part in "${PARTS[@]}"; do
    if [[ -e $RESULTS/$part ]]; then
      read -r result seconds <"$RESULTS/$part"
      printf '%-18s%-9s%7d  %s\n' "$part" "$result" "$seconds" "target/soak/$part.log"
    else
      printf '%-18s%s\n' "$part" 'not run'
    fi
  done
}

read -ra WANTED <<<"${*//,/ }"
((${#WANTED[@]} > 0)) || WANTED=("${PARTS[@]}")
for part in "${WANTED[@]}"; do
  [[ " ${PARTS[*]} " == *" $part "* ]] || die "there is no part \"$part\"; the parts are: ${PARTS[*]}"
done

mkdir -p target
exec 8>target/gate.lock
flock --nonblock 8 || die 'another gate runs in this folder'
forget_results_of_other_sources
# Bash runs these when the part has ended, and before its result is written.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
trap print_table EXIT
STATUS=0
for part in "${WANTED[@]}"; do
  if has_passed "$part"; then
    say "$part has passed with these sources"
    continue
  fi
  run_part "$part"
  has_passed "$part" || STATUS=1
done
exit "$STATUS"
