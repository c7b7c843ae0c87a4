name: Packages of the switch's image

on:
  schedule:
    - cron: '43 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  outdated:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: golang:1.27-trixie
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make check-lock
