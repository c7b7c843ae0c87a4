name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, tests, shipped, apiserver]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests run as root on Debian, and create network namespaces, mounts and switches.
    container:
      image: golang:1.27-trixie
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the linter and the version need the history
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.part }}
      - name: Install Python and Node.js
        if: matrix.part == 'lint'
        run: |
          .ci/conda /opt/languages python=3.15 nodejs=26
          echo /opt/languages/bin >>"$GITHUB_PATH"
      - run: .ci/run ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-labs-${{ matrix.part }}
          path: bin/failed-labs
          if-no-files-found: ignore
          overwrite: true

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: golang:1.27-trixie
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make vulncheck
