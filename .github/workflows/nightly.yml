# The tiers that take too long for each change.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  real:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    uses: ./.github/workflows/real-parts.yml
    with:
      name: real-${{ matrix.shard }}
      command: make test-real SHARD=${{ matrix.shard }}/8
      needs-micromamba: true

  # For each change, these run only without privileges.
  as-root:
    uses: ./.github/workflows/real-parts.yml
    with:
      name: as-root
      command: make demo test test-integration

  apps:
    uses: ./.github/workflows/real-parts.yml
    with:
      name: apps
      command: make test-apps
      needs-micromamba: true

  vm:
    uses: ./.github/workflows/real-parts.yml
    with:
      name: vm
      command: make test-vm

  soak:
    strategy:
      fail-fast: false
      matrix:
        part: [properties, sim, mesh, chainfire, availability]
    uses: ./.github/workflows/real-parts.yml
    with:
      name: soak-${{ matrix.part }}
      command: make setup-real soak-${{ matrix.part }}
      needs-micromamba: true
