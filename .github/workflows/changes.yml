name: Changes
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  gate: # the steps of .ci/run, side by side
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, test-gate]
    steps:
      - uses: actions/checkout@v6.0.0
        with:
          fetch-depth: 0 # the linters and the upgrade test need earlier commits
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for network faults and small disks
        if: matrix.target == 'test-gate'
      - run: make ${{ matrix.target }}
