name: CI

on:
  push:
    branches: [main]
    tags: ['v*']
  pull_request:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: npm test (Node ${{ matrix.node }}, ${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
        node: [20, 22, 24]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm test

  integration:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    env:
      # Release tags, the weekly schedule and manual runs get the full suite.
      SCRIPT: ${{ (github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '.ci/full' || '.ci/run' }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling-upgrade test builds an older commit.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # Fault injection needs root, for loop devices, cgroups and network namespaces.
      - run: sudo env "PATH=$PATH" "$SCRIPT"

  coverage:
    name: Coverage
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 22
          cache: npm
      - run: npm test -- --coverage
      - uses: actions/upload-artifact@v5
        with:
          name: coverage
          path: coverage
