#!/usr/bin/env bash
# ufw.sh FOLDER ARGUMENT...: runs ufw with its settings in FOLDER, and without changing parameters of the kernel or loading modules.
set -euo pipefail
OWN=$1
shift

# The files of the package: beside the wrappers of tests/setup.sh, or installed.
PACKAGE=$(dirname "$(type -P ufw)")/../servers
[[ -d $PACKAGE ]] || PACKAGE=/

own_ufw() { ufw --rootdir="$OWN" --datadir="$OWN" "$@"; }

if [[ ! -d $OWN ]]; then
  mkdir -p "$OWN"/{etc/default,etc/ufw/applications.d,usr/lib}
  ln -s usr/lib "$OWN/lib"
  cp -r "$PACKAGE/lib/ufw" "$OWN/lib/"
  cp "$PACKAGE"/usr/share/ufw/{ufw.conf,iptables/*.rules} "$OWN/etc/ufw/"
  sed '/^IPT_SYSCTL=/d; /^IPT_MODULES=/d' "$PACKAGE/etc/default/ufw" >"$OWN/etc/default/ufw"
  own_ufw logging off
fi
own_ufw "$@"
