name: Languages
description: Installs the Python, Node.js and Java that tests and linters run. make deps provides Go.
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
