name: tests

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    name: ${{ matrix.part }} on Python ${{ matrix.python }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.part == 'all' && 330 || 50 }}
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
        # The parts of .ci/run for a change, and `make test-all` at night or on request.
        part: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["quick", "slow", "headlines"]' || '["all"]') }}
        include:
          - python: "3.14"
            part: wheel
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Check out Porcupine for its histories
        if: matrix.part != 'headlines' && matrix.part != 'wheel'
        uses: actions/checkout@v4
        with:
          repository: anishathalye/porcupine
          ref: 55508eb201b314c218d7e8412c3ea4b9499a5f53
          path: build/porcupine
          persist-credentials: false
      - name: Convert those histories
        if: matrix.part != 'headlines' && matrix.part != 'wheel'
        run: python3 -m tests.porcupine_histories build/porcupine "$RUNNER_TEMP/histories"
      - name: Run the tests as root, since power cuts need loop devices
        run: |
          command=(.ci/run "$PART")
          if [ "$PART" = all ]; then command=(make test-all); fi
          sudo -H env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" "PORCUPINE_HISTORIES=$RUNNER_TEMP/histories" CI=true PYTHON=python3 "${command[@]}"
      - name: Collect the reports of the runs
        if: failure()
        run: |
          sudo find /tmp/pytest-of-root \( -name report.html -o -name verdict.json -o -name stderr \) -print0 |
            sudo tar --null --files-from - --create --gzip --file reports.tar.gz
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: reports-${{ matrix.part }}-${{ matrix.python }}
          path: reports.tar.gz
