# Runs all tests, and builds and tries the packages of every platform. For a tag such as v0.4.0, it
# then publishes them.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  test:
    uses: ./.github/workflows/test.yml
    with:
      full: true

  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - name: Compare the tag with Cargo.toml
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked cargo-semver-checks@0.52.0
      - run: scripts/check-api

  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component llvm-tools
      - name: Install the tools for Linux
        if: runner.os == 'Linux'
        run: |
          pip install --requirement packaging/requirements.txt
          sudo apt-get update
          sudo apt-get install -y debian-archive-keyring debootstrap lintian
      # The build of `raft` brings no protoc for Apple silicon, and refuses any after 3.21.
      - uses: arduino/setup-protoc@v3
        if: runner.os == 'macOS'
        with:
          version: "21.12"
          repo-token: ${{ github.token }}
      - name: Build the packages
        run: |
          programs=$(scripts/build-release)
          scripts/package --programs "$programs"
      - run: scripts/try-packages target/packages
      - name: Build and try the image
        if: runner.os == 'Linux'
        run: |
          mkdir target/archive
          tar -C target/archive -xzf target/packages/*.tar.gz --strip-components 1
          docker build --tag slipring --build-context release=target/archive .
          docker compose up --no-build --wait
          docker compose exec -T a slipring-admin status
          docker compose down --volumes
          docker build --tag slipring-local --target dynamodb-local --build-context release=target/archive .
          docker run --rm slipring-local -inMemory --check
          docker save slipring slipring-local | gzip >"target/packages/slipring-image-$(uname -m).tar.gz"
      - name: Try the chart
        if: matrix.runner == 'ubuntu-24.04'
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/tools" --override-channels --channel conda-forge \
            etcd kubernetes-client kubernetes-helm kubernetes-server
          sudo env "PATH=$RUNNER_TEMP/tools/bin:$PATH" scripts/try-chart target/archive/bin
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/packages/slipring*

  publish:
    if: github.ref_type == 'tag'
    needs: [test, check, package]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          path: artifacts
      - name: Gather the packages
        run: |
          mkdir packages wheels
          cp artifacts/*/*.whl wheels
          # Every platform has made the same npm launcher, so its copies replace each other.
          for platform in artifacts/*; do cp "$platform"/* packages; done
          cd packages
          sha256sum slipring* >SHA256SUMS
      - name: Publish the files
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." packages/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

      # Set these variables of the repository once the project owns its names in the registries.
      - uses: pypa/gh-action-pypi-publish@release/v1
        if: vars.PUBLISH_TO_PYPI == 'true'
        with:
          packages-dir: wheels
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - name: Publish the platforms to npm, and then the launcher
        if: vars.PUBLISH_TO_NPM == 'true'
        run: for package in ./packages/slipring-{darwin,linux,[0-9]}*.tgz; do npm publish "$package"; done
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
