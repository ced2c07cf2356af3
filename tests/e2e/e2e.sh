#!/usr/bin/env bash
# e2e.sh [4] [6]: the end-to-end specs of Kubernetes for load balancers, on a cluster of IPv4 and then on one of IPv6; or for one family.
# DSR=true sets svc_dsr. SPECS=PATTERN runs those whose names match.
# The images are those in $KUBE_VIP_IMAGES (default target/test/images). Needs root.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. packaging/common.sh
. tools/packages.sh
PATH=$(tests/setup.sh path):$PATH

(($# > 0)) || set -- 4 6
for family in "$@"; do [[ $family == [46] ]] || die "a family is 4 or 6, not \"$family\""; done

BED=tests/bed/bed.sh
! "$BED" status >/dev/null 2>&1 || die "the specs need a test cluster of their own, and one is up; \"$BED down\" removes it, BED_NAME=b makes another"
"$BED" build
type -P nc.openbsd >/dev/null || install_debs netcat-openbsd
tools/program.sh coredns >/dev/null
E2E=$(tests/e2e/build.sh)
export E2E

trap 'exit 130' INT
trap 'exit 143' TERM
FAILED=()
for family in "$@"; do
  BED_FAMILY=$family "$BED" run tests/on-bed.sh tests/e2e/specs.sh || FAILED+=("IPv$family")
done
((${#FAILED[@]} == 0)) || die "failed with ${FAILED[*]}"
