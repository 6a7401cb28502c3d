# Runs one command as root on Debian 12, for the other workflows.
name: Real parts

on:
  workflow_call:
    inputs:
      name:
        description: Names the kept logs. Each job needs its own.
        type: string
        required: true
      command:
        type: string
        required: true
      timeout-minutes:
        type: number
        default: 240
      needs-micromamba:
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    name: ${{ inputs.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    # The tests install Debian's packages, and start their own Docker and network namespaces.
    container:
      image: debian:12
      # Neither Docker nor a booted machine can keep its layers on the container's own overlay file system.
      options: --privileged --init --volume /tmp --volume /var/cache
    steps:
      - run: |
          chmod 1777 /tmp
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git make procps bsdextrautils
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # A test builds release 2.0.0 from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: inputs.needs-micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ inputs.command }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ inputs.name }}
          path: |
            .work/tests
            .work/logs
          include-hidden-files: true
