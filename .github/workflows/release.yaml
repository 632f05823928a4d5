# See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions: {}

# One at a time, because each decides whether it is the latest.
concurrency:
  group: release

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    outputs:
      image: ${{ steps.check.outputs.image }}
      url: ${{ steps.check.outputs.url }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: check
        run: cargo xtask publish check

  test:
    needs: check
    permissions:
      contents: read
    uses: ./.github/workflows/test.yaml

  # It runs the dependencies' build scripts, so it can neither write nor sign.
  build:
    needs: check
    runs-on: ${{ vars.LARGE_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 240
    permissions:
      contents: read
    outputs:
      # Each attempt has its own, because Pages refuses a run that has two artifacts of one name.
      site: site-${{ github.run_attempt }}
    # The compiler and the C library of deploy/image/Containerfile.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    env:
      IMAGE: ${{ needs.check.outputs.image }}
      URL: ${{ needs.check.outputs.url }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: cargo xtask prepare-runner
      - run: cargo xtask site
      - run: cargo xtask release --image "$IMAGE" --url "$URL"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release-files
          path: target/release-files
          if-no-files-found: error
          overwrite: true
          retention-days: 7
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          name: site-${{ github.run_attempt }}
          path: target/site
          retention-days: 7

  publish:
    needs: [check, test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write # provenance
      contents: write # the release
      id-token: write # keyless signatures
      packages: write # the image and the chart
    outputs:
      latest: ${{ steps.finish.outputs.latest }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release-files
          path: target/release-files
      - id: draft
        run: cargo xtask publish draft
        env:
          GH_TOKEN: ${{ github.token }}
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: target/release-files/SHA256SUMS
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ needs.check.outputs.image }}
          subject-digest: ${{ steps.draft.outputs.digest }}
      - id: finish
        run: cargo xtask publish finish
        env:
          GH_TOKEN: ${{ github.token }}

  site:
    needs: [build, publish]
    if: needs.publish.outputs.latest == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      id-token: write # Pages checks which workflow deploys
      pages: write # the site
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
        with:
          artifact_name: ${{ needs.build.outputs.site }}
