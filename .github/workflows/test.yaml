name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests take routers, DHCP servers and a kernel from Debian 12.
      image: rust:1.95-bookworm
      # They make namespaces and cgroups, and containerd cannot keep its layers on the overlay file system of a container.
      options: --privileged --cgroupns=host --init --volume /var/tmp
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # released versions are built from their commits
        persist-credentials: false
    - uses: dtolnay/rust-toolchain@1.95.0
      with:
        components: clippy, rustfmt
    - uses: mamba-org/setup-micromamba@v2
    - run: make test
