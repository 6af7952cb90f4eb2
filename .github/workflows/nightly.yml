# Every night: all parts of .ci/long, and three hours of new seeds. Keeps what fails.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: failures, parts: --except bugs containers vulnerabilities, minutes: 240 }
          - { name: containers, parts: containers, minutes: 60 }
          - { name: vulnerabilities, parts: vulnerabilities, minutes: 20 }
          - { name: missed-bugs, parts: bugs, minutes: 360 }
    timeout-minutes: ${{ matrix.minutes }}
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
      - uses: mamba-org/setup-micromamba@v2 # Kubernetes comes from conda-forge
        if: matrix.name == 'containers'
      - run: sudo env "PATH=$PATH" .ci/long ${{ matrix.parts }} # as root, because it installs what it tries
      - run: sudo chown -R "$USER" . # only their owner can read data folders
        if: failure()
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: ${{ matrix.name }}
          path: |
            bin/long
            sim-failures
            chaos-runs
          if-no-files-found: ignore
  simulate:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # releases are built from the history
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true # with all security fixes
      # The date begins the numbers of a night's seeds, so every night has others.
      - run: make sim-build sim FIRST="$(date +%Y%m%d)00000" FOR=3h DETAILS=1
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: failing-seeds
          path: sim-failures
          if-no-files-found: ignore
