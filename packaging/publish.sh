#!/usr/bin/env bash
# publish.sh FOLDER: pushes the images that release.sh has left in FOLDER to $REGISTRY, and the charts to $REGISTRY/charts. It logs in with
# REGISTRY_USER and REGISTRY_PASSWORD if they are set, and else uses the login that skopeo and Helm have.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh

(($# == 1)) || die "the argument is FOLDER"
FOLDER=$1
[[ -n ${REGISTRY:-} ]] || die "REGISTRY is not set; write it like REGISTRY=registry.example.com/team"
grep -qsF "\"$IMAGE_REGISTRY/kube-vip:v$VERSION\"" "$FOLDER/manifests-v$VERSION.yaml" ||
  die "$FOLDER has no release for this registry; make it with: make release REGISTRY=$REGISTRY"
type -P skopeo >/dev/null || install_debs skopeo
HELM=$(tools/program.sh helm)

if [[ -n ${REGISTRY_USER:-} ]]; then
  WORK=$(mktemp -d)
  trap 'rm -rf "$WORK"' EXIT
  export REGISTRY_AUTH_FILE=$WORK/auth.json HELM_REGISTRY_CONFIG=$WORK/auth.json
  skopeo login --username "$REGISTRY_USER" --password-stdin "${IMAGE_REGISTRY%%/*}" <<<"${REGISTRY_PASSWORD:-}"
fi
for program in "${PROGRAMS[@]}"; do
  skopeo copy --quiet --all "oci-archive:$FOLDER/$program-v$VERSION.oci.tar" "docker://$IMAGE_REGISTRY/$program:v$VERSION"
  echo "Pushed: $IMAGE_REGISTRY/$program:v$VERSION"
  "$HELM" push "$FOLDER/$program-$VERSION.tgz" "oci://$IMAGE_REGISTRY/charts"
done
