name: Test

on:
  pull_request:
  push:
    branches: [main]
  # These two run all steps.
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
  # For a release.
  workflow_call:

permissions: {}

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # The parts of `cargo xtask test --all`.
        part: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
          && '["lints", "tests", "conformance", "random", "native-suites", "envoy-suites", "cluster", "upgrades", "extended", "release", "arm64"]'
          || '["lints", "tests", "conformance"]') }}
    runs-on: ${{ matrix.part == 'arm64' && (vars.LARGE_ARM64_RUNNER || 'ubuntu-24.04-arm') || vars.LARGE_RUNNER || 'ubuntu-24.04' }}
    # No job has a cache, so most of the weekly parts begin with an optimised build.
    timeout-minutes: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 240 || 90 }}
    permissions:
      contents: read
    # The tests need root and Debian's packages.
    container:
      image: rust:1.100-bookworm
      # A test cluster needs namespaces and the root cgroup. Without an init process, orphans would stay as zombies.
      options: --privileged --cgroupns=host --init --shm-size=2g
      # containerd and Buildah cannot put an overlay on the container's own.
      volumes:
        - /tmp
        - /var/lib/containers
    env:
      CARGO_INCREMENTAL: 0
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: cargo xtask prepare-runner
      - run: cargo xtask test --part "$PART"
