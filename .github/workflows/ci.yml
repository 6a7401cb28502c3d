# The tiers of .ci/run, each as a job of its own.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # As the runner's own user, who is not root.
  npm-only:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [demo, test, check, test-integration]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: matrix.target == 'check'
        run: sudo e2e/setup.sh check
      - run: make ${{ matrix.target }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.target }}
          path: |
            .work/tests
            .work/logs
          include-hidden-files: true

  smoke:
    uses: ./.github/workflows/real-parts.yml
    with:
      name: smoke
      command: make test-smoke
      timeout-minutes: 45
