# For a tag such as v0.9.0: images and charts go to the registry of whoever owns the repository, all of `make release` to a release page,
# and the manual to GitHub Pages. Nothing is published before the tests have passed.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  REGISTRY: ghcr.io/${{ github.repository_owner }}
  REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
  TAG: ${{ github.ref_name }}
jobs:
  test:
    uses: ./.github/workflows/test.yaml
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The glibc and the linkers that the tests and the Dockerfiles have.
      image: rust:1.95-bookworm
      options: --privileged # for buildah
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: mamba-org/setup-micromamba@v2
    - run: apt-get update && apt-get install --yes --no-install-recommends buildah
    - run: packaging/toolchain.sh --rustup linux/amd64 linux/arm64 linux/arm/v7
    - run: make release # also starts each binary
    - uses: actions/upload-artifact@v4
      with:
        name: dist
        path: target/dist
        if-no-files-found: error
        overwrite: true
  release:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: mamba-org/setup-micromamba@v2
    - uses: actions/download-artifact@v4
      with:
        name: dist
        path: target/dist
    - run: make publish
      env:
        REGISTRY_USER: ${{ github.actor }}
        REGISTRY_PASSWORD: ${{ github.token }}
    - run: make release-page
      env:
        GH_TOKEN: ${{ github.token }}
  site:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      pages: write
      id-token: write
    environment: github-pages
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: mamba-org/setup-micromamba@v2
    - run: make docs
      env:
        MDBOOK_OUTPUT__HTML__GIT_REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
    - uses: actions/upload-pages-artifact@v3
      with:
        path: target/docs
    - uses: actions/deploy-pages@v4
