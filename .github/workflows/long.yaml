name: Long tests

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [shipped, race, unit, labs, apiserver, variants, deadlines, faults]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      # Some tests need the faults of Debian 12's Open vSwitch.
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make test-long PARTS=${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-labs-${{ matrix.part }}
          path: bin/failed-labs
          if-no-files-found: ignore
          overwrite: true
      - uses: actions/upload-artifact@v4
        with:
          name: results-${{ matrix.part }}
          path: bin/test-long
          overwrite: true

  skipped:
    needs: part
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: results-*
          path: bin/test-long
      - run: go run -buildvcs=false ./internal/test/testenv/verdict skipped bin/test-long
