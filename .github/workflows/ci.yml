name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The tests install Debian's packages, and start their own Docker and network namespaces.
    container:
      image: debian:12
      # Docker cannot keep its layers on the container's own overlay file system.
      options: --privileged --init --volume /tmp
    steps:
      - run: chmod 1777 /tmp && apt-get update && apt-get install -y --no-install-recommends ca-certificates git make procps bsdextrautils
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            .work/tests
            .work/logs
          include-hidden-files: true
