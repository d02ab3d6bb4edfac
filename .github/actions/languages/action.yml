name: Languages
description: Installs the Python, Node.js, Java and micromamba that tests and linters run. make deps provides Go.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6.0.0 # reads .python-version
    - uses: actions/setup-node@v6.0.0
      with:
        node-version: 26
    - uses: actions/setup-java@v5.0.0
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v3.2.1 # without it, the tests with S3, Helm and newer Redis servers are skipped
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
