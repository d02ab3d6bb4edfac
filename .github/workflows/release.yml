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
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for network faults and small disks
      - run: make container-package image VERSION="${GITHUB_REF_NAME#v}"
      - run: make check test
      - run: make release-test PEGASUS_BIN=bin/package/tree/usr/bin ROCKSDB=.cache/rocksdb-container
      - run: docker save "pegasus:${GITHUB_REF_NAME#v}" | gzip >"bin/package/pegasus-${GITHUB_REF_NAME#v}-image.tar.gz"
        shell: bash # with pipefail
      - run: make checksums
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag bin/package/*.deb bin/package/*.tar.gz bin/package/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
