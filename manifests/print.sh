#!/bin/sh
# print.sh REGISTRY: prints what `kubectl apply -k manifests` installs, with the images REGISTRY/kube-vip and
# REGISTRY/kube-vip-cloud-provider.
#   manifests/print.sh registry.example.com/team | kubectl apply -f -
set -eu
cd "$(dirname "$0")"

# Names of images are in lower case; those of users and teams often are not.
registry=$(printf %s "${1:-}" | tr '[:upper:]' '[:lower:]')
registry=${registry%/}
case $#:$registry in
  1:*://* | 1:*[!]a-z0-9._:/[-]*)
    echo "print.sh: \"$1\" is no registry; write it like registry.example.com:5000/team, without https://" >&2
    exit 2
    ;;
  1:*/*:*)
    echo "print.sh: \"$1\" is the name of an image; give only the part before /kube-vip" >&2
    exit 2
    ;;
  1:[!-]*) ;;
  *)
    sed -n '2,4s/^# //p' print.sh >&2
    exit 2
    ;;
esac

sed -n 's/^- //p' kustomization.yaml | while read -r file; do
  echo ---
  sed -E "s#^( *image: )\"?localhost/([^\"]*)\"?\$#\\1\"$registry/\\2\"#" "$file"
done
