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
env:
  REQUIRE_ALL: "1" # a test that cannot run here has failed
jobs:
  lints:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.95-bookworm
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: dtolnay/rust-toolchain@1.95.0
      with:
        components: clippy, rustfmt
    - uses: mamba-org/setup-micromamba@v2
    - uses: Swatinem/rust-cache@v2
    - run: make lint
  # The tests of upgrades need its images. They are built once, and then come from the cache.
  last-release:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: rust:1.95-bookworm
      options: --privileged # for buildah
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # a release is built from its commit
        persist-credentials: false
    - uses: actions/cache@v4
      id: released
      with:
        path: ~/.cache/kube-vip-released
        key: released-${{ hashFiles('tests/released.sh', 'tests/releases.txt') }}
        lookup-only: true
    - if: steps.released.outputs.cache-hit != 'true'
      run: apt-get update && apt-get install --yes --no-install-recommends buildah && tests/released.sh last
  tests:
    name: ${{ matrix.part }}
    needs: last-release
    strategy:
      fail-fast: false
      matrix:
        part: [labs, clusters]
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    container:
      # The tests take routers, DHCP servers and a kernel from Debian 12.
      image: rust:1.95-bookworm
      # They make namespaces and cgroups, and containerd cannot keep its layers on the overlay file system of a container.
      options: --privileged --cgroupns=host --init --volume /var/tmp --volume /proc:/host/proc
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: ./.github/actions/set-up
    - uses: actions/cache/restore@v4
      with:
        path: ~/.cache/kube-vip-released
        key: released-${{ hashFiles('tests/released.sh', 'tests/releases.txt') }}
        fail-on-cache-miss: true
    - run: make test ALL=1 PART=${{ matrix.part }}
    - uses: actions/upload-artifact@v4
      if: always()
      with:
        name: logs-${{ matrix.part }}-${{ github.run_attempt }}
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
