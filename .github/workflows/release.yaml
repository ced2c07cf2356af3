# For a tag such as v0.3.0: images and charts go to the registry of whoever owns the repository, and all of `make release` to a release page.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      REGISTRY: ghcr.io/${{ github.repository_owner }}
      TAG: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: dtolnay/rust-toolchain@1.95.0
    - uses: mamba-org/setup-micromamba@v2
    - run: make release
    - run: make publish
      env:
        REGISTRY_USER: ${{ github.actor }}
        REGISTRY_PASSWORD: ${{ github.token }}
    - run: make release-page
      env:
        GH_TOKEN: ${{ github.token }}
