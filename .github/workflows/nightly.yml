name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, test-race, interop, faults, sim SECONDS=900, fuzz, sanitize, upgrade-test]
        include:
          - target: release-test PEGASUS_BIN=bin/package/tree/usr/bin ROCKSDB=.cache/rocksdb-container
    steps:
      - uses: actions/checkout@v6.0.0
        with:
          fetch-depth: 0 # the linters and the upgrade test need earlier commits
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for network faults and small disks
      - run: make container-package
        if: startsWith(matrix.target, 'release-test')
      - run: make test-deps ${{ matrix.target }}
      - uses: actions/upload-artifact@v7.0.0
        if: failure() && matrix.target == 'fuzz'
        with:
          name: failing-inputs
          path: "**/testdata/fuzz"
