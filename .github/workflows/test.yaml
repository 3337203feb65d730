# Checked with actionlint. It has not run on GitHub yet.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150 # two cores need up to 21 for Go's programs and 70 for `make test`; the guides follow
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests read released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/cache@v5
        with:
          path: |
            .cache/apiserver
            .cache/helm
          key: programs-${{ hashFiles('tests/support/apiserver/**', 'tests/support/helm/**', 'tests/support/installed_programs.py') }}
      - run: make apiserver helm
      # Some tests make network namespaces, which needs root.
      - run: sudo env "PATH=$PATH" .ci/run
      - run: sudo env "PATH=$PATH" PEERD_TEST_EVERYTHING=1 make test-guides
