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
    runs-on: ${{ vars.LARGE_RUNNER || 'ubuntu-24.04' }}
    # GitHub ends a job after 360 minutes.
    timeout-minutes: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 350 || 120 }}
    permissions:
      contents: read
    # The tests need root and Debian's packages.
    container:
      image: rust:1.95-bookworm
      # A test cluster needs namespaces and the root cgroup. Without an init process, orphans would stay as zombies.
      options: --privileged --cgroupns=host --init --shm-size=2g
      # containerd and Buildah cannot put an overlay on the container's own.
      volumes:
        - /tmp
        - /var/lib/containers
    env:
      CARGO_INCREMENTAL: 0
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
      - if: github.event_name != 'schedule' && github.event_name != 'workflow_dispatch'
        run: cargo xtask test
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: cargo xtask test --all
