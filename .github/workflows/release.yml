# Builds and signs a release, and saves it as a draft. CONTRIBUTING.md says what it needs, and how to publish the draft.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:
    inputs:
      address:
        description: The https:// URL at which you will serve the site. By default, the variable SITE_ADDRESS.
        type: string

permissions:
  contents: read

jobs:
  # No package is built unless all tiers pass on the tagged commit.
  ci:
    uses: ./.github/workflows/ci.yml

  nightly:
    uses: ./.github/workflows/nightly.yml

  build:
    needs: [ci, nightly]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: sudo e2e/setup.sh package
      - run: make release
        env:
          TAG: ${{ github.ref_name }}
      - uses: actions/upload-artifact@v7
        with:
          name: unsigned-release
          path: dist/release

  # A job of its own, so that no code from npm runs on the machine that has the key.
  sign:
    needs: build
    environment: release
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: unsigned-release
          path: dist/release
      - run: sudo e2e/setup.sh sign
      - run: src/package/sign-release.sh dist/release "$ADDRESS"
        env:
          ADDRESS: ${{ inputs.address || vars.SITE_ADDRESS }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' dist/release/*
        env:
          GH_TOKEN: ${{ github.token }}
