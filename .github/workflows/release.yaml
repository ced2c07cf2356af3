# For a tag such as v0.4.0: images and charts go to the registry of whoever owns the repository, all of `make release` to a release page,
# and the manual to GitHub Pages.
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
