name: Check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.head_ref && github.ref || github.sha }}
  cancel-in-progress: true

jobs:
  check:
    # The image has rustup, a C compiler and shellcheck. No step needs root.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          # `cargo x` keeps Go's caches in .cache.
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: .github/install-rust
      - name: Install micromamba, which installs Helm
        run: |
          conda create --yes --prefix "$RUNNER_TEMP/conda" --override-channels --channel conda-forge micromamba
          echo "$RUNNER_TEMP/conda/bin" >> "$GITHUB_PATH"
      - run: .ci/run
