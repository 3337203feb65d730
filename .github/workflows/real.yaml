# Checked with actionlint. It has not run on GitHub yet.
name: real clusters

on:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
    inputs:
      only-smoke: {type: boolean, default: false, description: "Run only `make smoke`"}
  workflow_call:
    inputs:
      only-smoke: {type: boolean, default: false}

permissions:
  contents: read

concurrency:
  group: real-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test-real:
    runs-on: ubuntu-24.04 # needs the four cores that a public repository gets
    timeout-minutes: ${{ (github.event_name == 'pull_request' || inputs.only-smoke) && 60 || 330 }}
    strategy:
      fail-fast: false
      matrix:
        istio: ["1.31.6", "1.32.2"] # one for each supported version in docs/start/compatibility.md
        setup: ${{ fromJSON((github.event_name == 'pull_request' || inputs.only-smoke) && '["smoke"]' || '["gate", "joined", "addon", "empty", "three", "strict", "host-names", "ipv6", "flat", "istio-upgrade"]') }}
        exclude:
          - {istio: "1.32.2", setup: istio-upgrade}
    env:
      NEXT_ISTIO: "1.32.2"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade starts from a released commit
          persist-credentials: false
      - uses: helm/kind-action@v1
        with:
          version: v0.33.0 # older ones can drop packets that peerd's NetworkPolicy allows
          install_only: true
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends python3-venv prometheus
      # The defaults are too low for several clusters on one machine.
      - run: sudo sysctl fs.inotify.max_user_instances=1024 fs.inotify.max_user_watches=1048576
      - run: .ci/real ${{ matrix.istio }} ${{ matrix.setup }}
      - if: failure()
        run: for name in $(kind get clusters); do kind export logs --name "$name" "logs/$name"; done
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.istio }}-${{ matrix.setup }}
          path: logs

  simulation:
    if: github.event_name != 'pull_request' && !inputs.only-smoke
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends python3-venv
      - run: make simulate-many

  test-istiod:
    if: github.event_name != 'pull_request' && !inputs.only-smoke
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        istio: ["1.31.6", "1.32.2"]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests read released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends python3-venv prometheus
      # The tests make network namespaces, which needs root.
      - run: sudo env "PATH=$PATH" .ci/istiod ${{ matrix.istio }}
