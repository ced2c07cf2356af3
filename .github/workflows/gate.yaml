# What CI leaves out (docs/development/testing.md), once a week.
name: gate
on:
  schedule:
  - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-24.04
    # It also builds each release and the apply engine of Flux.
    timeout-minutes: 330
    container:
      # The tests take routers, DHCP servers and a kernel from Debian 12.
      image: rust:1.95-bookworm
      # They make namespaces and cgroups, and containerd cannot keep its layers on the overlay file system of a container.
      options: --privileged --cgroupns=host --init --volume /var/tmp --volume /proc:/host/proc
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # releases are built from their commits
        persist-credentials: false
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        cache: false
    - uses: ./.github/actions/set-up
    - uses: actions/cache/restore@v4
      id: released
      with:
        path: ~/.cache/kube-vip-released
        key: released-for-gate-${{ hashFiles('tests/released.sh', 'tests/releases.txt') }}
    - run: tests/released.sh last
    - run: make gate
    # Also after a failure, or a gate that stays red builds the releases every week.
    - uses: actions/cache/save@v4
      if: ${{ !cancelled() && steps.released.outputs.cache-hit != 'true' }}
      with:
        path: ~/.cache/kube-vip-released
        key: ${{ steps.released.outputs.cache-primary-key }}
    - uses: actions/upload-artifact@v4
      if: always()
      with:
        name: logs-${{ github.run_attempt }}
        path: |
          target/soak
          target/test/logs
        retention-days: 14
