#!/bin/sh
# wget -T SECONDS -qO- ADDRESS: wget in the image agnhost, as far as the specs use it. They give an IPv6 address without brackets, which
# only busybox understands, and Debian's busybox crashes at -T.
[ "$# $1 $3" = '4 -T -qO-' ] || { echo "wget: cannot do \"$*\"" >&2 && exit 2; }
case $4 in
  *:*:*) host=[$4] ;;
  *) host=$4 ;;
esac
exec curl --silent --show-error --fail --max-time "$2" "http://$host/"
