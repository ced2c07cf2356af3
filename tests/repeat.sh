#!/usr/bin/env bash
# repeat.sh [RUNS]: runs the stages with real peers until each has passed RUNS times in a row (10). Every run of a stage
# counts, also one of `make test`; so an interrupted count goes on. A failure begins it anew.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source-path=SCRIPTDIR source=bed/common.sh
. tests/bed/common.sh

RUNS=${1:-10}
STAGES=(segment peers cluster "control plane")

passed() { cat "$PASSED_IN_A_ROW/$1" 2>/dev/null || echo 0; }

# fewest: the stage with the fewest runs, as long as one has too few.
fewest() {
  local stage
  for stage in "${STAGES[@]}"; do
    if (($(passed "$stage") < RUNS)); then printf '%s\t%s\n' "$(passed "$stage")" "$stage"; fi
  done | sort -sn | head -n 1 | cut -f 2
}

while STAGE=$(fewest) && [[ -n $STAGE ]]; do
  if ! tests/test.sh "$STAGE" >target/repeat.log 2>&1; then
    grep -E '^test .* FAILED|^make test' target/repeat.log >&2 || true
    die "$STAGE failed; its output is in target/repeat.log"
  fi
  say "$STAGE passed, $(passed "$STAGE") of $RUNS in a row"
done
say "each stage has passed $RUNS times in a row"
