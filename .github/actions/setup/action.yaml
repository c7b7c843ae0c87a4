name: Set up the tests
description: Installs micromamba in the Go container, and lets git read the checkout.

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
