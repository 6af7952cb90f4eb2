# Runs the gate on every push and pull request. What it checks is in .ci/run, which runs anywhere.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # releases are built from the history
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true # with all security fixes
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v2 # shellcheck and the linters for Python come from conda-forge
      - run: sudo env "PATH=$PATH" .ci/run # as root, because it installs what it tries
      - run: sudo chown -R "$USER" . # only their owner can read data folders
        if: failure()
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: failures
          path: |
            sim-failures
            chaos-runs
          if-no-files-found: ignore
