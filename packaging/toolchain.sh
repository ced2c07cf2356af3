#!/usr/bin/env bash
# toolchain.sh [--rustup] PLATFORM...: installs what a build for these platforms lacks, on Debian or Ubuntu. The C compiler comes from
# apt-get. Rust for them is Debian's rustc-web, unpacked into a cache; where apt has none that fits, or with --rustup, rustup adds the target.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh
. tools/packages.sh

DEBIAN_RUST=$TOOLS/debian-rust

# A standard library fits only the compiler that has built it, so the compiler comes along, with the libraries of all platforms.
unpack_debian_rust() {
  local new=$DEBIAN_RUST.new libraries host
  host=$(cc -print-multiarch)
  say "unpacking Debian's rustc-web into $DEBIAN_RUST"
  rm -rf "$new"
  open_foreign_apt "$new/apt" amd64 arm64 armhf
  libraries=$(foreign_apt apt-cache depends --recurse --important rustc-web | grep -E '^(libstd-rust-web-[0-9.]+|libllvm[0-9]+)$' | sort -u)
  # shellcheck disable=SC2086 # one package a word
  unpack_foreign "$new" rustc-web $libraries libstd-rust-web-dev:{amd64,arm64,armhf}
  rm -rf "$new/apt" "$DEBIAN_RUST"
  cat >"$new/rustc" <<RUSTC
#!/bin/sh
usr=\$(dirname "\$0")/usr
LD_LIBRARY_PATH=\$usr/lib/$host:\$usr/lib exec "\$usr/bin/rustc" --sysroot "\$usr" "\$@"
RUSTC
  chmod +x "$new/rustc"
  mv "$new" "$DEBIAN_RUST"
}

# Raspberry Pi OS for 32 bits has the package, but for its own architecture alone.
has_debian_rust() {
  local offered needed
  offered=$(apt-cache show --no-all-versions rustc-web 2>/dev/null | sed -n 's/^Version: //p')
  needed=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
  grep -qsx ID=debian /etc/os-release && [[ -n $offered ]] && dpkg --compare-versions "$offered" ge "$needed"
}

# The libm.a of the cross package for amd64 is a linker script that names its parts where a native package has them.
link_amd64_libm() {
  local part native=/usr/lib/x86_64-linux-gnu
  for part in /usr/x86_64-linux-gnu/lib/libm{-2*,vec}.a; do
    [[ -e $part && ! -e $native/${part##*/} ]] || continue
    as_root mkdir -p "$native"
    as_root ln -s "$part" "$native/"
  done
}

choose_platform native # refuses a machine without Linux or Rust
RUSTUP=''
[[ ${1:-} != --rustup ]] || { RUSTUP=yes && shift; }
for platform in "$@"; do
  choose_platform "$platform"
  type -P "$GNU-gcc" >/dev/null || [[ $(rustc --print host-tuple) == "$TARGET" ]] ||
    install_debs "gcc-${GNU//_/-}" "libc6-dev-$ARCHITECTURE-cross"
  [[ $PLATFORM != linux/amd64 ]] || link_amd64_libm
  [[ ! -d $(rustc --print target-libdir --target "$TARGET") && ! -d $DEBIAN_RUST/usr/lib/rustlib/$TARGET ]] || continue
  if [[ -z $RUSTUP ]] && has_debian_rust; then unpack_debian_rust; else rustup target add "$TARGET"; fi
done
