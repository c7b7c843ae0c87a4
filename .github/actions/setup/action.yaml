name: Set up the tests
description: Installs micromamba in the Go container, lets git read the checkout, and restores the caches.

inputs:
  cache:
    description: The name of the cache of Go's builds. Without one, they are not kept.
    default: ''

runs:
  using: composite
  steps:
    - name: Install what the micromamba action unpacks with
      run: apt-get update && apt-get install -y --no-install-recommends bzip2
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: actions/cache@v4
      if: inputs.cache != ''
      with:
        path: |
          ~/.cache/go-build
          /go/pkg/mod
        key: go-${{ inputs.cache }}-${{ hashFiles('go.sum') }}
        restore-keys: go-${{ inputs.cache }}-
    - uses: actions/cache@v4
      if: inputs.cache == 'shipped'
      with:
        path: ~/.cache/kvnet-kernel
        key: kernel-${{ hashFiles('integration/kernel/linux.lock', 'integration/kernel/uml.options', 'deploy/image/openvswitch.lock') }}
