#!/usr/bin/env bash
# demo.sh PROGRAM: builds what the demo needs, and runs it on the test cluster. The programs are not optimised, so that they are built in minutes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
FOLDER=$PWD/target/demo
export BED_DEMO=1
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} # as `make test`, which then compiles nothing twice
unset REGISTRY # the manifests name localhost
tests/setup.sh check demo
PATH=$(tests/setup.sh path):$PATH

tests/bed/bed.sh build tools/build.sh "$FOLDER" kube-vip kube-vip-cloud-provider kubectl-vip probe "$1"
strip "$FOLDER"/kube-vip{,-cloud-provider} # each node unpacks both images, and symbols are half of them
packaging/images.sh "$FOLDER/images" "$FOLDER"
export KUBE_VIP_BIN_DIR=$FOLDER KUBE_VIP_IMAGES=$FOLDER/images
exec tests/bed/bed.sh run tests/on-bed.sh "$FOLDER/$1"
