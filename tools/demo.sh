#!/usr/bin/env bash
# demo.sh PROGRAM: builds what the demo needs, and runs it on the bed. The programs are built quickly, not as they are released.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
FOLDER=$PWD/target/demo
export BED_DEMO=1

tests/bed/bed.sh build tests/static.sh native quick "$FOLDER" kube-vip kube-vip-cloud-provider probe "$1"
IMAGE_SMALLER_THAN=$((60 * 1000 * 1000)) tests/images.sh "$FOLDER" "$FOLDER/images"
export KUBE_VIP_BIN_DIR=$FOLDER KUBE_VIP_IMAGES=$FOLDER/images
exec tests/bed/bed.sh run tests/on-bed.sh "$FOLDER/$1"
