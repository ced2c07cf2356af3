name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yaml
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      REQUIRE_ALL: "1" # a test that cannot run here has failed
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
    - uses: Swatinem/rust-cache@v2
      with:
        cache-on-failure: true
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/kube-vip-bed
          ~/.cache/kube-vip-tools
        key: programs-${{ hashFiles('tests/setup.sh', 'tests/setup/**', 'tests/bed/*.sh', 'tests/packaging/*.sh', 'tools/*.sh') }}
    - run: tests/setup.sh fetch extended
    - uses: actions/cache/restore@v4
      id: released
      with:
        path: ~/.cache/kube-vip-released
        key: released-${{ hashFiles('tests/released.sh') }}
    - name: Build the images of the last release
      run: tests/released.sh last
    # At once, so that a failing test does not lose them.
    - uses: actions/cache/save@v4
      if: steps.released.outputs.cache-hit != 'true'
      with:
        path: ~/.cache/kube-vip-released
        key: ${{ steps.released.outputs.cache-primary-key }}
    - run: make test
      id: test
    - run: make test-extended
      if: ${{ !cancelled() && steps.test.outcome != 'skipped' }}
    - uses: actions/upload-artifact@v4
      if: always()
      with:
        name: logs-${{ github.run_attempt }}
        path: target/test/logs
        retention-days: 14
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: dtolnay/rust-toolchain@1.95.0
    - uses: mamba-org/setup-micromamba@v2
    - run: make advisories
