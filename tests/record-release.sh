#!/usr/bin/env bash
# record-release.sh VERSION COMMIT: makes VERSION the last release, and records its programs in tests/compatibility/VERSION. Of the
# recordings before it, only the stored data stays. It needs root and a full clone; released.sh says where the programs come from.
#
# After a failure the same command can be run again. Nothing is removed before the recording is complete.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

RECORDINGS=tests/compatibility
# What a release leaves behind: objects in the API server, files of its users, and what DHCP servers, routers and clouds remember.
STORED='^(leases.json|annotations.json|.*conditions.json|config-map.*|files.*|cloud-api.*|ports-policy.yaml'
STORED+='|(.*-records|allocation|pools|named-pools|dhcp|port-mappings|reservations).txt)$'

(($# == 2)) || die 'arguments are VERSION COMMIT, such as 0.8.0 47da532'
RELEASE=$1
# A name such as HEAD would mean another commit later.
COMMIT=$(git -c safe.directory="$PWD" rev-parse --verify "$2^{commit}" | cut -c 1-7)
FOLDER=$RECORDINGS/$RELEASE
SOURCES=$(mktemp -d)
trap 'rm -rf "$SOURCES"' EXIT

unpack_sources() {
  git -c safe.directory="$PWD" archive "$COMMIT" Cargo.toml manifests docs/reference | tar -x -C "$SOURCES"
  grep -qxF "version = \"$RELEASE\"" "$SOURCES/Cargo.toml" || die "the version in Cargo.toml of $COMMIT is not $RELEASE"
}

list_as_last_release() {
  [[ $(tail -n 1 tests/releases.txt) != "$RELEASE $COMMIT" ]] || return 0
  ! grep -q "^$RELEASE " tests/releases.txt || die "tests/releases.txt has $RELEASE already, with another commit or before the last release"
  echo "$RELEASE $COMMIT" >>tests/releases.txt
}

# copy_if_new FILE: of manifests/. Users keep their copies of these, so each edition is kept once.
copy_if_new() {
  local recorded
  for recorded in "$RECORDINGS"/*/"$1"; do
    if cmp --silent "$recorded" "$SOURCES/manifests/$1"; then return; fi
  done
  install -D -m 644 "$SOURCES/manifests/$1" "$FOLDER/$1"
}

record() {
  local programs file
  programs=$(tests/released.sh "$RELEASE")
  [[ -x $programs/$PLUGIN ]] || die "no image has the plugin: put $PLUGIN of $RELEASE into $programs"
  mkdir -p "$FOLDER"
  cp "$SOURCES"/manifests/{announcer,cloud-provider}.yaml "$FOLDER"
  for file in "$SOURCES"/manifests/{ports-policy.yaml,cloud-api/*.yaml}; do copy_if_new "${file#"$SOURCES/manifests/"}"; done
  "$programs/kube-vip" manifest rbac --controlplane --address 192.0.2.7 >"$FOLDER/control-plane-rbac.yaml"
  tests/setup.sh fetch extended
  tests/build.sh extended
  PATH=$(tests/setup.sh path):$PATH
  REQUIRE_ALL=1 RECORD=$RELEASE RELEASE_SOURCES=$SOURCES KUBE_VIP_BIN_DIR=$programs KUBE_VIP_IMAGES=$SOURCES/images \
    target/test/bin/runner compatibility::
}

# The recording of the names of settings begins with those of the one before it, so this comes last.
remove_earlier_recordings() {
  local path has_removed=''
  for path in "$RECORDINGS"/*/*; do
    [[ $path != "$FOLDER"/* && ! ${path##*/} =~ $STORED ]] || continue
    rm -r "$path"
    has_removed=yes
  done
  [[ -n $has_removed ]] || return 0
  # The differences to what is gone go with it, and so does a reason that has none left.
  awk -v stored="$STORED" '
    /^#/ { print; next }
    /^$/ { is_kept = 0; next }
    /^ / { if (is_kept) print; next }
    ($1 ".txt") ~ stored { if (!is_kept) print ""; is_kept = 1; print }
  ' "$RECORDINGS/differences.txt" >"$SOURCES/differences.txt"
  cp "$SOURCES/differences.txt" "$RECORDINGS/differences.txt"
}

unpack_sources
list_as_last_release
record
remove_earlier_recordings
say "$RELEASE is recorded in $FOLDER"
