# shellcheck shell=bash
# The kernel of tests/netns/kernel/vm.sh: the oldest that Debian offers (sourced after unpack.sh, never run).

VM_KERNEL=$UNPACKED/kernel
VM_MODULES=(veth macvlan dummy 8021q nf_tables ip_vs ip_vs_rr)

has_kernel() { [[ $(cat "$VM_KERNEL/wanted" 2>/dev/null) == "${VM_MODULES[*]}" ]]; }

# kernel_obstacle: why this machine cannot get it, and the remedy; nothing if it can.
kernel_obstacle() {
  if [[ $(uname -m) != x86_64 ]]; then
    echo "an amd64 processor, whose programs the virtual machine runs; use such a machine for these tests"
  elif [[ ${UNPACKED##*/} != debian-* && -z ${VM_KERNEL_DEB:-} ]] && ! has_kernel; then
    echo "a kernel of Debian; download a package linux-image-VERSION-cloud-amd64 of Debian 12 or 13, and name the file in VM_KERNEL_DEB"
  fi
}

# Debian 12 has linux-image-6.1.0-39-cloud-amd64, Debian 13 linux-image-6.12.43+deb13-cloud-amd64.
download_kernel() {
  local package
  package=$(own_apt apt-cache pkgnames linux-image- | grep -E '^linux-image-[0-9].*-cloud-amd64$' | sort -V | sed -n 1p) || true
  [[ -n $package ]] && own_apt apt-get -qq download "$package"
}

# unpack_kernel: leaves vmlinuz in VM_KERNEL, and modules/ with names that sort in the order of loading.
unpack_kernel() (
  local work=$VM_KERNEL.new version modules module number=100
  exec 9>"$VM_KERNEL.lock"
  flock 9 # one unpacks, the others wait
  ! has_kernel || return 0
  say "unpacking a kernel of Debian into $VM_KERNEL"
  rm -rf "$work" "$VM_KERNEL"
  mkdir -p "$work/kernel/modules" || return
  if [[ -n ${VM_KERNEL_DEB:-} ]]; then
    cp "$VM_KERNEL_DEB" "$work/kernel.deb" || return
  else
    (cd "$work" && with_current_lists download_kernel) || die "apt cannot get a package linux-image-VERSION-cloud-amd64"
  fi
  extract_debs "$work/root" "$work"/*.deb || return
  version=$(ls "$work/root/lib/modules")
  depmod --basedir "$work/root" "$version" || return
  modules=$(modprobe --config /dev/null --dirname "$work/root" --set-version "$version" --show-depends --all "${VM_MODULES[@]}") || return
  while read -r module; do
    # This copies what is not compressed.
    xz --decompress --stdout --force "$module" >"$work/kernel/modules/$number-$(basename "$module" .xz)" || return
    number=$((number + 1))
  done < <(sed -n 's/^insmod //p' <<<"$modules" | awk '!seen[$0]++')
  cp "$work/root/boot/vmlinuz-$version" "$work/kernel/vmlinuz" || return
  echo "${VM_MODULES[*]}" >"$work/kernel/wanted"
  mv "$work/kernel" "$VM_KERNEL" && rm -rf "$work"
)
