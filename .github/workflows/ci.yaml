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
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The tests run as root on Debian, and create network namespaces, mounts and switches.
    container:
      image: golang:1.26-trixie
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the linter and the version need the history
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/run

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: golang:1.26-trixie
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make vulncheck
