name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:
  # release.yml calls this workflow for a tag.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: npm test (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm test

  # The weekly run reports advisories that are published after a commit. This job installs nothing, and so runs no package's code.
  audit:
    name: Audit the dependencies
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
      - name: Packages that users install
        run: npm audit --package-lock-only --omit=dev --audit-level=low
      - name: Development tools
        run: npm audit --package-lock-only --audit-level=high

  integration:
    runs-on: ubuntu-latest
    # This only catches a hang. The stages may take an hour, after the packages are installed and the checkout is built.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling-upgrade test builds an older commit.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
      # Fault injection needs root, for loop devices, cgroups and network namespaces.
      - run: sudo env "PATH=$PATH" .ci/run

  # Release tags, the weekly schedule and manual runs also get .ci/full, with one job for each of its stages.
  stages:
    if: github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        shell: bash
        run: |
          names=$(.ci/full --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "names=$names" >> "$GITHUB_OUTPUT"

  full:
    needs: stages
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      STAGE: ${{ matrix.stage }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling-upgrade test builds an older commit.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
      - uses: mamba-org/setup-micromamba@v2
      # Fault injection needs root, for loop devices, cgroups and network namespaces.
      - run: sudo env "PATH=$PATH" .ci/full "$STAGE"

  coverage:
    name: Coverage
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm test -- --coverage
      - uses: actions/upload-artifact@v5
        with:
          name: coverage
          path: coverage
