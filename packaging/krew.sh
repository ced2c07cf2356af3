#!/usr/bin/env bash
# krew.sh FOLDER BINARIES...: writes into FOLDER an archive of the plugin for each of these folders of static binaries, and the manifest by which
# krew finds them on the release page of $REPOSITORY_URL.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# >= 2)) || die "arguments are FOLDER BINARIES..."
FOLDER=$1
shift
URL=${REPOSITORY_URL:-https://localhost/kube-vip}
MANIFEST=$FOLDER/$PLUGIN-v$VERSION.krew.yaml
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT

cp LICENSE "$WORK/"
cp "$FOLDER/NOTICES-v$VERSION.txt" "$WORK/NOTICES.txt"
cat >"$MANIFEST" <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: vip
spec:
  version: v$VERSION
  homepage: $URL
  shortDescription: Diagnose kube-vip and its Services
  description: |
    Shows whether the Services of type LoadBalancer in a cluster with kube-vip
    work, names the cause if one does not, and measures a failover.
  platforms:
END
for binaries in "$@"; do
  platform=$(platform_of "$binaries/$PLUGIN")
  archive=$PLUGIN-v$VERSION-${platform//\//-}.tar.gz
  install -m 755 "$binaries/$PLUGIN" "$WORK/"
  # The same binary gives the same checksum.
  tar --create --gzip --file "$FOLDER/$archive" --directory "$WORK" --owner 0 --group 0 --numeric-owner --mtime @0 "$PLUGIN" LICENSE NOTICES.txt
  # krew names an architecture as Go does, without its variant.
  cat >>"$MANIFEST" <<END
  - selector:
      matchLabels: {os: linux, arch: $(cut -d / -f 2 <<<"$platform")}
    uri: $URL/releases/download/v$VERSION/$archive
    sha256: "$(sha256sum <"$FOLDER/$archive" | cut -d ' ' -f 1)"
    bin: $PLUGIN
END
done
