#!/bin/sh
# frr.sh DAEMON...: runs zebra and these daemons of FRR, with frr.conf and their sockets in the current folder. For tests/setup/isolated.sh.
set -eu

start() { "$@" --vty_socket "$PWD" -z "$PWD/zserv.api" -P 0 --log stdout -i "$PWD/$1.pid" -f "$PWD/frr.conf" & }

mkdir -p /run/frr /var/lib/frr
start zebra
until [ -S zserv.api ]; do
  kill -0 $! # zebra has said why it ended
  sleep 0.01
done
for daemon in "$@"; do start "$daemon"; done
wait
