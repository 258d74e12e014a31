name: Advisories

on:
  # Advisories appear without a change of the project.
  schedule:
    - cron: "23 5 * * *"
  push:
    branches: [main]
    paths: [Cargo.lock, deny.toml]
  pull_request:
    paths: [Cargo.lock, deny.toml]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/install-rust
      - run: cargo x advisories
      - run: cargo x check --only dependencies
        if: ${{ !cancelled() }}
