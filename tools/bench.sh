#!/usr/bin/env bash
# bench.sh [PART,...]: runs parts of the benchmark; by default those with the figures of the README. `list` names all. It builds, fetches
# and starts only what these parts need. One that fails does not stop the others; the run ends with a list of all failures.
# After the default parts it prints the table of the README.
#
#   RESULTS            the folder for PART.log, PART.json and readme.md (target/bench)
#   RUNS               repetitions in the parts balancer (20), cables (20), lost-node, lost-many and reboot (10), services (50),
#                      connections (20), conntrack (5), those that end in -compared (3), lost-ingress, lost-reboot and pauses (3), applications (1)
#   KUBE_VIP_BIN_DIR   a folder with both programs, to be measured in the place of a new release build
#   KUBE_VIP_IMAGES    the same with both images; without it they are made of the programs
#   KUBE_VIP_RELEASED  a folder with the images of releases, as for tests/released.sh; the part memory then measures the last one, too
#   BENCH_TOOLS        a folder with the programs of `make tools`, which are then not built
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh
. tests/setup/unpack.sh

unset REGISTRY KUBE_VIP_IMAGE PLATFORM MAKEFLAGS # the programs are for this machine, and the manifests name localhost
export RUST_BACKTRACE=0
BED=tests/bed/bed.sh
BENCH=${BENCH_TOOLS:-target/release}/bench

# The name, what it needs (see `provide`), and what it measures.
PARTS='
lost-compared    cluster,programs,original,speaker          layer 2: the loss of a node, beside the original kube-vip and MetalLB
bgp-compared     cluster,programs,servers,original,speaker  BGP: the same
update-compared  cluster,programs,original,speaker          layer 2: open connections in an update of all nodes, beside the original and MetalLB
cp-compared      cluster,programs,original                  three control planes: a pulled cable, beside the original kube-vip
cables           cluster,servers                            a pulled cable, beside keepalived
memory           programs,kubernetes,original,speaker       500 addresses, beside the original kube-vip and MetalLB
processor        programs,kubernetes,speaker                processor time with 10,000 addresses, beside MetalLB
addresses        programs,kubernetes,speaker,released       1 to 10,000 addresses and their takeover, beside MetalLB and the last release
large-cluster    programs,kubernetes,speaker                1,000 Nodes and 10,000 Services, beside MetalLB
plugin           programs,kubernetes                        kubectl vip status with as many, beside kubectl get
allocator        programs,kubernetes,valgrind               the cloud provider with 10,000 Services, and one allocation
named-pools      programs,kubernetes                        10,000 Services with 200 named pools, beside one pool
packets          programs,kubernetes                        the time that our tables add to each packet
port-filter      programs,kubernetes                        the time that the port filter adds to a new connection
masquerade       programs,kubernetes                        the time that 512 further addresses add to a masqueraded connection
conntrack        programs,kubernetes                        egress and flush-conntrack beside a large conntrack table
pool-edit        programs,kubernetes                        from a larger pool to the address of a waiting Service
pool-failover    programs,kubernetes                        failover in a pool that selects its nodes, beside failover outside one
bgp              programs,kubernetes,servers                routes advertised and withdrawn, beside GoBGP
bgp-clients      cluster,programs,servers,original,speaker  what a client behind a router sees of losses, boots and updates, beside the original and MetalLB
dhcp             programs,kubernetes,servers                leased addresses
cloud            programs,kubernetes                        from a takeover to the request to a cloud
balancer         programs,servers                           the load balancer, beside HAProxy
peers            programs                                   faults of raft peers
members          programs,kubernetes                        50 announcers on one segment: processor time, hellos and failover
many-owners      programs,kubernetes                        one announcer that hears 249 other owners: processor time
switches         programs,servers,vm                        blocked ports, ARP inspection and a bond, beside keepalived
applications     programs,kubernetes,applications           real clients in drains, updates, reboots and a pulled cable, beside keepalived
services         cluster                                    Services one by one, and 1,000 at once
dsr              cluster,speaker                            direct server return, beside MetalLB
egress           cluster                                    egress from the address of a Service
lost-node        cluster                                    new connections after the loss of a node with a pod, with each policy
lost-many        cluster                                    the same with 1,000 Services
lost-ingress     cluster,traefik                            requests through Traefik after the loss of a node with a pod of the backend
lost-reboot      cluster                                    new connections while a node with a pod crashes or reboots
lost-processor   programs,kubernetes                        avoidance of lost nodes on and off: processor time with 3 and 50 nodes
lost-memory      programs,kubernetes                        the same: memory with 10,000 Services
planned          cluster,servers                            planned moves
connections      cluster,servers                            open connections during planned moves
faults           cluster,servers                            killed processes and lost packets, beside keepalived
pauses           cluster,servers                            open connections while the machine of the owner stands still, beside keepalived
reboot           cluster,servers                            a reboot of the owner without a drain, beside keepalived
cp-at-rest       cluster                                    three control planes: memory and processor time
cp-start         cluster,programs                           three control planes: from the start to the first answer
cp-cables        cluster,servers                            three control planes: a pulled cable, beside keepalived
cp-api-servers   cluster                                    three control planes: API servers that fail
cp-rolling       cluster                                    three control planes: rolling restarts'

declare -A PART_GROUPS=(
  [readme]='lost-compared bgp-compared update-compared cp-compared memory'
  [segment]='cables planned connections faults pauses reboot switches'
  [control-plane]='cp-at-rest cp-start cp-cables cp-compared cp-api-servers cp-rolling'
  [all]=$(awk 'NF { printf "%s ", $1 }' <<<"$PARTS")
)

list() {
  local name description
  while read -r name _ description; do
    [[ -z $name ]] || printf '%-17s%s\n' "$name" "$description"
  done <<<"$PARTS"
  for name in readme segment control-plane; do printf '%-17s= %s\n' "$name" "${PART_GROUPS[$name]}"; done
  printf '%-17s= %s\n' all 'every part'
}

# needs_of PART: nothing if there is no such part.
needs_of() { awk -v part="$1" '$1 == part { gsub(",", " ", $2); print $2 }' <<<"$PARTS"; }

build() { make --no-print-directory "$@"; }

# has_files FOLDER FILE...
has_files() {
  local file
  for file in "${@:2}"; do [[ -f $1/$file ]] || die "there is no $file in $1"; done
}

# provide NEED: builds or fetches it, once in a run. Inside the test cluster there is no route to the outside.
provide() {
  [[ ! -e $WORK/$1.provided ]] || return 0
  [[ ! -e $WORK/$1.tried ]] || die "\"$1\" could not be built or fetched for an earlier part"
  touch "$WORK/$1.tried"
  case $1 in
    machine)
      install_tools
      unpack_set tools
      ;;
    tools) if [[ -n ${BENCH_TOOLS:-} ]]; then has_files "$BENCH_TOOLS" bench probe; else build tools; fi ;;
    programs) if [[ -n $GIVEN_PROGRAMS ]]; then has_files "$KUBE_VIP_BIN_DIR" kube-vip; else build static; fi ;;
    kubernetes) "$BED" build ;;
    cluster)
      provide kubernetes
      if [[ -z $GIVEN_IMAGES ]]; then
        provide programs
        packaging/images.sh "$KUBE_VIP_IMAGES" "$KUBE_VIP_BIN_DIR"
      fi
      has_files "$KUBE_VIP_IMAGES" "${PROGRAMS[@]/%/.tar}"
      ;;
    servers) unpack_set servers ;;
    applications)
      provide servers
      unpack_set applications
      ;;
    vm) SKIP_IDLE=1 tests/platforms/vm.sh true ;;
    original) tools/program.sh kube-vip >/dev/null ;;
    speaker) tools/program.sh speaker >/dev/null ;;
    traefik) tools/program.sh traefik >/dev/null ;;
    released) tests/released.sh last >/dev/null ;;
    valgrind) type -P valgrind >/dev/null || install_debs valgrind ;;
    *) die "nothing provides \"$1\"" ;;
  esac
  touch "$WORK/$1.provided"
}

# prepare PART
prepare() {
  local need
  for need in machine $(needs_of "$1"); do provide "$need"; done
  [[ $1 == memory ]] || provide tools
}

# measure PART: each gets a cluster of its own, so that it does not depend on what another one has left behind.
measure() {
  local bench=("$BENCH" "$1" "$RESULTS/$1.json")
  if [[ $1 == memory ]]; then
    REPORT=$RESULTS/$1.json tools/memory-compared.sh
  elif [[ $1 == cp-* ]]; then
    BED_CONTROL_PLANES=3 "$BED" run tests/on-bed.sh "${bench[@]}"
  elif [[ $(needs_of "$1") == *cluster* ]]; then
    "$BED" run tests/on-bed.sh "${bench[@]}"
  else
    "${bench[@]}"
  fi
}

# logged FUNCTION PART: runs it, and notes a failure. Not as a condition, in which it would go on after a command that fails.
logged() {
  local status
  set +e
  # After Ctrl-C, tee has to stay until the test cluster is removed.
  (set -e; "$1" "$2") 2>&1 | tee --append --ignore-interrupts "$RESULTS/$2.log"
  status=$?
  set -e
  ((status == 0)) || FAILED+=("$2")
}

has_failed() { [[ " ${FAILED[*]} " == *" $1 "* ]]; }

read -ra NAMES <<<"${*//,/ }"
((${#NAMES[@]} > 0)) || NAMES=(readme)
if [[ ${NAMES[*]} == list ]]; then
  list
  exit
fi
WANTED=()
for name in "${NAMES[@]}"; do
  read -ra members <<<"${PART_GROUPS[$name]:-$name}"
  for part in "${members[@]}"; do
    [[ -n $(needs_of "$part") ]] || die "there is no part \"$part\"; \"make bench PART=list\" names them"
    [[ " ${WANTED[*]} " == *" $part "* ]] || WANTED+=("$part")
  done
done
[[ ${RUNS:-1} =~ ^[1-9][0-9]{0,3}$ ]] || die "RUNS is from 1 to 9999, not \"$RUNS\""
((EUID == 0)) || die 'the benchmark needs root, for network namespaces'

WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
GIVEN_PROGRAMS=${KUBE_VIP_BIN_DIR:-}
GIVEN_IMAGES=${KUBE_VIP_IMAGES:-}
KUBE_VIP_BIN_DIR=$(realpath -m "${GIVEN_PROGRAMS:-target/release}")
KUBE_VIP_IMAGES=$(realpath -m "${GIVEN_IMAGES:-$WORK/images}")
PATH=$(tests/setup.sh path):$PATH
export KUBE_VIP_BIN_DIR KUBE_VIP_IMAGES
export BED_DEMO=1 # the servers are unpacked only for the parts that need them
RESULTS=${RESULTS:-target/bench}
mkdir -p "$RESULTS"

say "measured: ${GIVEN_PROGRAMS:-the build of make install}${GIVEN_IMAGES:+; on a cluster, $GIVEN_IMAGES}"

FAILED=() SUMMARY=()
[[ ${NAMES[*]} != readme ]] || rm -f "$RESULTS/readme.md"
for part in "${WANTED[@]}"; do
  rm -f "$RESULTS/$part".{log,json}
  logged prepare "$part"
done
for part in "${WANTED[@]}"; do
  since=$SECONDS
  if ! has_failed "$part"; then
    say "== $part"
    logged measure "$part"
  fi
  if has_failed "$part"; then result=FAILED; else result=measured; fi
  SUMMARY+=("$(printf '%6d s  %-17s%s' $((SECONDS - since)) "$part" "$result")")
done

if [[ ${NAMES[*]} == readme && -e $WORK/tools.provided ]]; then
  echo
  "$BENCH" readme-table "$RESULTS" | tee "$RESULTS/readme.md"
fi
printf '%s\n' '' "${SUMMARY[@]}"
for part in "${FAILED[@]}"; do
  printf '\n%s failed; again with "make bench PART=%s". From %s:\n' "$part" "$part" "$RESULTS/$part.log"
  grep '^the benchmark ends here' "$RESULTS/$part.log" || tail -n 5 "$RESULTS/$part.log"
done
echo "bench: $((${#WANTED[@]} - ${#FAILED[@]})) measured, ${#FAILED[@]} failed; the results are in $RESULTS"
((${#FAILED[@]} == 0))
