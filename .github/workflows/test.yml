name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  first-tier:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    env:
      CARGO_INCREMENTAL: 0
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile default
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes elixir erlang-dev erlang-mnesia
      # With CI=true, a test that lacks one of Debian's tools would count as failed.
      - run: CI=false cargo xtask test
