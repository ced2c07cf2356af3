#!/usr/bin/env bash
# on-bed.sh [--loaded] COMMAND...: gives both images to all nodes, then runs COMMAND. For `bed.sh run`. Where COMMAND fails, the last words of
# our programs follow. The images are those in $KUBE_VIP_IMAGES (default target/test/images); with --loaded the nodes have them already.
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
IMAGES=${KUBE_VIP_IMAGES:-$HERE/../target/test/images}

# As users do it, but for ssh.
load_images() {
  local node jobs=()
  for node in $BED_NODES; do
    SSH="$HERE/bed/bed.sh exec" "$HERE/../manifests/load-images.sh" "$IMAGES"/kube-vip.tar "$IMAGES"/kube-vip-cloud-provider.tar "$node" \
      >"$BED_STATE/$node/load.log" 2>&1 &
    jobs+=("$node $!")
  done
  for node in "${jobs[@]}"; do
    wait "${node#* }" || {
      echo "on-bed.sh: ${node% *} did not take the images: $(tail -n 3 "$BED_STATE/${node% *}/load.log")" >&2
      exit 1
    }
  done
}

if [[ ${1:-} == --loaded ]]; then shift; else load_images; fi
"$@" && exit
STATUS=$?
for log in "$BED_STATE"/n*/var/log/pods/kube-system_kube-vip-*/*/*.log; do
  echo "== ${log#"$BED_STATE"/}" >&2
  tail -n 12 "$log" >&2 || true
done
exit "$STATUS"
