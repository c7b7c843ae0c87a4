name: Long tests

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: golang:1.26-trixie
      # The kubelets create cgroups, and their nodes mount overlays in /tmp, which must not be an overlay itself.
      options: --privileged --init --cgroupns host
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make test-long SHARD=${{ matrix.shard }}/${{ strategy.job-total }}
