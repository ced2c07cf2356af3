#!/usr/bin/env bash
# demo.sh PROGRAM: builds what the demo needs, and runs it on the test cluster. The programs are not optimised, so that they are built in minutes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
FOLDER=$PWD/target/build
export BED_DEMO=1
unset REGISTRY # the manifests name localhost
PATH=$(tests/setup.sh path):$PATH

tests/bed/bed.sh build tools/build.sh "$FOLDER" kube-vip kube-vip-cloud-provider kubectl-vip probe "$1"
packaging/images.sh "$FOLDER/images" "$FOLDER"
export KUBE_VIP_BIN_DIR=$FOLDER KUBE_VIP_IMAGES=$FOLDER/images
exec tests/bed/bed.sh run tests/on-bed.sh "$FOLDER/$1"
