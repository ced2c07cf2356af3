#!/usr/bin/env bash
# isolated.sh COMMAND...: runs a server with an empty /run and /var of its own, and with the users that its package would have made. They are
# other names of root. COMMAND is the first process of a PID namespace, so all that it starts ends with this process.
set -euo pipefail
(($$ == 1)) || exec unshare --mount --pid --fork --kill-child --mount-proc -- "$0" "$@"

# The server's folder, the tests' scripts and the unpacked packages may be in what is about to be hidden.
declare -A KEPT=()
IFS=: read -ra FOLDERS <<<"$PATH"
for folder in "$PWD" "${0%/*/*}" "${FOLDERS[@]%/bin}"; do
  if [[ $folder =~ ^/(run|var)/ && -d $folder ]]; then
    exec {descriptor}<"$folder"
    KEPT[$folder]=$descriptor
  fi
done

mount --no-mtab -t tmpfs -o mode=755 none /run
mount --no-mtab -t tmpfs -o mode=755 none /var
mkdir /var/{lib,tmp}
ln -s /run /var/run
for folder in "${!KEPT[@]}"; do
  mkdir -p "$folder"
  mount --no-canonicalize --bind "/proc/self/fd/${KEPT[$folder]}" "$folder"
done

printf '%s:x:0:0::/:/bin/sh\n' root frr systemd-network >/run/passwd
printf '%s:x:0:\n' root frr frrvty systemd-network >/run/group
mount --bind /run/passwd /etc/passwd
mount --bind /run/group /etc/group

# Where installed packages have their daemons, on a machine that cannot unpack Debian's.
PATH=$PATH:/usr/lib/frr:/usr/libexec/frr:/usr/lib/systemd
exec "$@"
