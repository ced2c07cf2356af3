#!/usr/bin/env bash
# specs.sh: runs the specs side by side, each once, and prints a line for each. For e2e.sh, which starts the test cluster and sets E2E. The output of
# each spec is kept in target/soak/e2e.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/bed/common.sh
. tests/bed/network.sh
. tests/bed/image.sh
. tests/e2e/cluster.sh

SPECS_EXPECTED=17
# These two want answers of pods on several nodes from one address with the policy Local. One node has the address, and kube-proxy keeps
# its traffic there; that takes DSR=true. The first passes if two of its three pods happen to run on that node. The second
# passes and proves nothing: it takes answers that differ for several pods, and its pods answer with the time of day.
NEED_SEVERAL_NODES=(
  'should be able to switch session affinity for LoadBalancer service with Local traffic policy'
  'ExternalTrafficPolicy: Local should target all nodes with endpoints'
)
ONE_POD_ANSWERS="Affinity shouldn't hold but did." # how they fail; any other failure of theirs counts
LIMIT=25                                           # minutes; the rolling updates take 15 by their own clocks
OUTPUT=target/soak/e2e/ipv$FAMILY

# Each spec of the file as its line and its name, without the labels.
list_specs() {
  "$E2E/e2e" -list-tests | sed -n 's#^.*network/loadbalancer\.go:\([0-9]*\): #\1 #p' | sed 's/ \[[^]]*\]//g; s/ LoadBalancers / /' | sort -n
}

# run_spec LINE: one process for each, so that they wait at the same time.
run_spec() {
  in_namespace outside timeout --foreground --kill-after=10 $((LIMIT + 2))m "$E2E/e2e" -kubeconfig "$KUBECONFIG" \
    -kubectl-path "$BED_BIN/kubectl" -provider skeleton -num-nodes "${#MEMBERS[@]}" -ip-family "ipv$FAMILY" \
    -ginkgo.focus-file "network/loadbalancer.go:$1" -ginkgo.timeout "${LIMIT}m" -ginkgo.v -ginkgo.silence-skips -ginkgo.no-color \
    >"$OUTPUT/$1.log" 2>&1 </dev/null
}

needs_several_nodes() { printf '%s\n' "${NEED_SEVERAL_NODES[@]}" | grep -qxF "$1"; }

# report LINE NAME STATUS
report() {
  local state seconds message result
  read -r state seconds message < <(sed -n 's/^RESULT //p' "$OUTPUT/$1.log") || state=ended message="no result, exit status $3"
  if [[ $state == passed && $3 == 0 ]]; then
    result=ok PASSED=$((PASSED + 1))
  elif [[ ${DSR:-} != true && $state == failed && $message == "$ONE_POD_ANSWERS" ]] && needs_several_nodes "$2"; then
    result='fails as known: one address does not reach pods on several nodes' KNOWN=$((KNOWN + 1))
  else
    result="FAILED ($state: ${message:0:200}; see $OUTPUT/$1.log)" FAILED=$((FAILED + 1))
  fi
  echo "test IPv$FAMILY ${seconds:-?}s $2 ... $result"
}

watch_addresses() {
  exec kubectl get services --all-namespaces --watch --output \
    'go-template={{range .status.loadBalancer.ingress}}{{.ip}} {{$.metadata.namespace}}/{{$.metadata.name}}{{"\n"}}{{end}}'
}

check_addresses() {
  local addresses others
  addresses=$(cut -d ' ' -f 1 "$OUTPUT/addresses.log" | sort -uV)
  [[ -n $addresses ]] || die 'no Service got an address'
  others=$(grep -v "^$(of_family '198\.18\.0\.' fd98:18::)" <<<"$addresses") && die "not of the pool for IPv$FAMILY: ${others//$'\n'/ }"
  echo "IPv$FAMILY: the Services had $(wc -l <<<"$addresses") addresses, from ${addresses%%$'\n'*} to ${addresses##*$'\n'}"
}

mapfile -t FOUND < <(list_specs)
((${#FOUND[@]} == SPECS_EXPECTED)) || die "Kubernetes $KUBERNETES has ${#FOUND[@]} specs for load balancers, not $SPECS_EXPECTED"
for name in "${NEED_SEVERAL_NODES[@]}"; do
  [[ $(printf '%s\n' "${FOUND[@]#* }" | grep -cxF "$name") == 1 ]] || die "there is no spec \"$name\""
done
mapfile -t CHOSEN < <(printf '%s\n' "${FOUND[@]}" | grep -E -- "${SPECS:-}")
((${#CHOSEN[@]} > 0)) || die "no spec matches \"$SPECS\""

rm -rf "$OUTPUT"
mkdir -p "$OUTPUT"
prepare_cluster >"$OUTPUT/cluster.log"
watch_addresses >"$OUTPUT/addresses.log" &
WATCH=$!

say "IPv$FAMILY: ${#CHOSEN[@]} specs run; their output is in $OUTPUT"
JOBS=() PASSED=0 KNOWN=0 FAILED=0
for spec in "${CHOSEN[@]}"; do
  run_spec "${spec%% *}" &
  JOBS+=($!)
  sleep 3 # or all their pods start at once, on two cores
done
for i in "${!CHOSEN[@]}"; do
  wait "${JOBS[i]}" && status=0 || status=$?
  report "${CHOSEN[i]%% *}" "${CHOSEN[i]#* }" "$status"
done
kill "$WATCH" || die 'the watch of the Services ended before the specs'
for log in "$BED_STATE"/n*/var/log/pods/kube-system_kube-vip-*/*/*.log; do
  echo "== ${log#"$BED_STATE"/}"
  cat "$log"
done >"$OUTPUT/kube-vip.log"

echo "IPv$FAMILY: $PASSED specs passed, $KNOWN failed as known, $FAILED failed"
check_addresses
((FAILED == 0))
