name: Long tests

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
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
      # With the record, a run begins with the tests that the last one has left.
      - uses: actions/cache/restore@v4
        with:
          path: bin/test-long/record.jsonl
          key: record-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: record-
      - run: make test-long FOR=5h
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: bin/test-long/record.jsonl
          key: record-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-labs
          path: bin/failed-labs
          if-no-files-found: ignore
          overwrite: true
