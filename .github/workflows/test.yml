# Runs the tests and linters, and checks the dependencies. The release workflow calls it too.
name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      full:
        description: Runs all slow tests, and the rolling upgrade from the last release.
        type: boolean
        default: false

permissions:
  contents: read

# A push to a pull request cancels its earlier run. Every other run has a group of its own.
concurrency:
  group: test-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 300 || 90 }}
    # .ci/run expects root on Debian. The tests of full disks mount file systems, and the tests that
    # kill processes need an init that reaps the orphans.
    container:
      image: rust:1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The last release is built from its commit.
          fetch-depth: ${{ inputs.full && '0' || '1' }}
      # Git would refuse the checkout, because the container's user does not own it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # With Debian's Node.js 18, scripts/test would leave out everything that needs JavaScript.
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # .ci/run keeps the compiled dependencies there.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/slipring-ci
          key: test-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}
      - run: .ci/run ${{ inputs.full && '--full' || '' }}

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked cargo-deny@0.22.3
      - run: cargo deny --locked check
