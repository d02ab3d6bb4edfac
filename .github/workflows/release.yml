name: Release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: write
jobs:
  draft:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6.0.0
        with:
          fetch-depth: 0 # the linters and the upgrade test need earlier commits
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: make check test
      - run: make package image VERSION="${GITHUB_REF_NAME#v}"
      - run: docker save "pegasus:${GITHUB_REF_NAME#v}" | gzip >"bin/package/pegasus-${GITHUB_REF_NAME#v}-image.tar.gz"
        shell: bash # with pipefail
      - run: make checksums
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag bin/package/*.deb bin/package/*.tar.gz bin/package/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
