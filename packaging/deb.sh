#!/usr/bin/env bash
# deb.sh BINARIES FOLDER: packs kube-vip and packaging/debian into a Debian package in FOLDER, named as the other files of a release are.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

(($# == 2)) || die "deb.sh BINARIES FOLDER"
BINARY=$1/kube-vip FOLDER=$2
choose_platform "$(platform_of "$BINARY")"

ROOT=$(mktemp -d)
trap 'rm -rf "$ROOT"' EXIT
chmod 755 "$ROOT"
install -D -m 755 "$BINARY" "$ROOT/usr/bin/kube-vip"
install -D -m 644 -t "$ROOT/lib/systemd/system" packaging/debian/kube-vip.service
install -D -m 644 -t "$ROOT/usr/share/doc/kube-vip" docs/reference/{standalone,load-balancers,cloud-api-file}.md
install -D -m 644 -t "$ROOT/usr/share/kube-vip/cloud-api" manifests/cloud-api/*.yaml
packaging/notices.sh >"$ROOT/usr/share/doc/kube-vip/copyright"
install -d "$ROOT/etc/kube-vip"
install -D -m 755 -t "$ROOT/DEBIAN" packaging/debian/{postinst,prerm,postrm}
cat >"$ROOT/DEBIAN/control" <<CONTROL
Package: kube-vip
Version: $VERSION
Architecture: $ARCHITECTURE
Maintainer: The kube-vip maintainers
Installed-Size: $(du --summarize --block-size=1K --apparent-size "$ROOT" | cut -f 1)
Depends: init-system-helpers (>= 1.54)
Section: net
Priority: optional
Description: virtual IP and TCP load balancer
 Keeps a virtual IP on one of several hosts, and balances TCP and UDP over
 backends with health checks, such as the API servers of a Kubernetes cluster.
CONTROL

mkdir -p "$FOLDER"
PACKAGE=$FOLDER/kube-vip-v$VERSION-${PLATFORM//\//-}.deb
dpkg-deb --root-owner-group -Zgzip --build "$ROOT" "$PACKAGE" >/dev/null
echo "$PACKAGE"
