name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+', 'v[0-9]+.[0-9]+.[0-9]+-*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yaml

  test-release:
    strategy:
      fail-fast: false
      matrix:
        part: [kubelets, kubernetes, qemu, modules, packages, api, browser, bare]
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: golang:1.27-trixie
      # The kubelets create cgroups, and their nodes mount overlays in /tmp, which must not be an overlay itself.
      options: --privileged --init --cgroupns host
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Install Python and Node.js
        if: matrix.part == 'api' || matrix.part == 'browser'
        run: |
          .ci/conda /opt/languages python=3.15 nodejs=26
          echo /opt/languages/bin >>"$GITHUB_PATH"
      - run: make test-release PARTS=${{ matrix.part }}

  publish:
    needs: [test, test-release]
    runs-on: ubuntu-24.04 # it has Helm, docker and gh
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          check-latest: true
          cache: false
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Build and push
        run: >
          make release REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" VERSION="$GITHUB_REF_NAME"
          SOURCE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            bin/release
            bin/release-notes.md

  # A published version is never built again, so this job can be rerun by itself.
  attach:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: bin
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: >
          gh release create "$GITHUB_REF_NAME" bin/release/* --repo "$GITHUB_REPOSITORY" --verify-tag
          --title "$GITHUB_REF_NAME" --notes-file bin/release-notes.md --prerelease="$PRERELEASE"
