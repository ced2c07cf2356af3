name: set up
description: Prepares a privileged container of Debian 12 for labs and clusters. It needs the host's /proc at /host/proc.
runs:
  using: composite
  steps:
  - uses: dtolnay/rust-toolchain@1.95.0
  - uses: mamba-org/setup-micromamba@v2
  - uses: Swatinem/rust-cache@v2
    with:
      shared-key: tests
      cache-on-failure: true
  - uses: actions/cache@v4
    with:
      path: |
        ~/.cache/kube-vip-bed
        ~/.cache/kube-vip-tools
      key: programs-${{ github.workflow }}-${{ hashFiles('tests/setup.sh', 'tests/setup/**', 'tests/bed/*.sh', 'tests/packaging/*.sh', 'tools/*.sh') }}
  # Only the first network namespace has these settings, and they limit all others.
  - name: Raise the limits of the host's neighbor tables
    shell: bash
    run: |
      for file in /proc/sys/net/ipv{4,6}/neigh/default/gc_thresh{3,2,1}; do
        echo 8192 | nsenter --net=/host/proc/1/ns/net tee "$file"
      done
  # With cgroup v2, the cgroups of the tests have only the controllers that their parent hands down.
  - name: Enable the controllers of cgroups
    shell: bash
    run: |
      for controller in $(</sys/fs/cgroup/cgroup.controllers); do
        echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
      done
  - name: Take Debian 11 from the archive beside the container's mirror
    shell: bash
    run: |
      . packaging/common.sh && . tools/packages.sh
      mirror=$(debian_mirror)
      echo "DEBIAN_11_MIRROR=${mirror/\/\/deb.///archive.}" >>"$GITHUB_ENV"
  - shell: bash
    run: tests/setup.sh fetch extended
