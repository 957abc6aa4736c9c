name: tests

on:
  push:
    branches: [main] # other branches run as pull requests, so that no commit runs twice
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: # a new commit ends the run of its pull request's previous one
  group: ${{ github.workflow }}-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  tests:
    name: ${{ matrix.part }} on Python ${{ matrix.python }}, ${{ matrix.machine }}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: ${{ (matrix.part == 'all' || matrix.part == 'mutants') && 330 || 50 }}
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04]
        python: ["3.15"]
        # The parts of .ci/run for a change, and three longer targets of make at night or on request.
        part: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["quick", "slow", "headlines"]' || '["all", "mutants", "same-results"]') }}
        include:
          - { machine: ubuntu-24.04, python: "3.15", part: wheel }
          - { machine: ubuntu-24.04-arm, python: "3.15", part: wheel }
          - { machine: ubuntu-24.04-arm, python: "3.15", part: quick }
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: ${{ matrix.part == 'same-results' && '0' || '1' }} # 0 is the whole history
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v3
      - name: Install GCC 16, which this Ubuntu lacks
        run: |
          micromamba create --yes --quiet --prefix /var/tmp/gcc --channel conda-forge gcc=16
          echo CC=/var/tmp/gcc/bin/gcc >> "$GITHUB_ENV"
      - name: Cache the libraries and servers
        uses: actions/cache@v5
        with:
          path: /var/tmp/downloads
          key: ${{ matrix.machine }}-${{ matrix.python }}-${{ matrix.part }}-${{ hashFiles('constraints.txt', 'lab/systems/**/download.py') }}
      - name: Check out Porcupine for its histories
        if: matrix.part != 'headlines' && matrix.part != 'wheel'
        uses: actions/checkout@v5
        with:
          repository: anishathalye/porcupine
          ref: 55508eb201b314c218d7e8412c3ea4b9499a5f53
          path: build/porcupine
          persist-credentials: false
      - name: Convert those histories
        if: matrix.part != 'headlines' && matrix.part != 'wheel'
        run: python3 -m tests.porcupine_histories build/porcupine "$RUNNER_TEMP/histories"
      - name: Let tests create user namespaces, and reach the checkout from them
        run: |
          chmod o+x "$HOME"
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the tests as root, since power cuts need loop devices
        run: |
          case $PART in
          all) command=(make test-all) ;;
          mutants) command=(make mutants "SEED=$GITHUB_RUN_NUMBER") ;;
          same-results) command=(make same-results "BASE=$(git rev-list -1 --first-parent --before='25 hours ago' HEAD)") ;;
          *) command=(.ci/run "$PART") ;;
          esac
          cache=/var/tmp/downloads
          mkdir -p "$cache" && sudo chown -R root: "$cache"
          sudo -H env "PATH=$PATH" "CC=$CC" "XDG_CACHE_HOME=$cache" PYTHON=python3 make tools # the quick tests get an empty cache
          sudo -H env "PATH=$PATH" "CC=$CC" "XDG_CACHE_HOME=$cache" "JAVA_HOME=$JAVA_HOME" "PORCUPINE_HISTORIES=$RUNNER_TEMP/histories" CI=true PYTHON=python3 "${command[@]}"
      - name: Let the runner save the cache, without the images, whose files have several owners
        run: sudo sh -c "rm -rf /var/tmp/downloads/brokerlab/unpacked-images* && chown -R $USER /var/tmp/downloads"
      - name: Collect the reports of the runs
        if: failure()
        run: |
          sudo find /tmp/pytest-of-root \( -name report.html -o -name verdict.json -o -name stderr \) -print0 |
            sudo tar --null --files-from - --create --gzip --file reports.tar.gz
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: reports-${{ matrix.machine }}-${{ matrix.part }}-${{ matrix.python }}
          path: reports.tar.gz

  macos:
    name: all that needs no cluster, on macOS
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
          cache: pip
          cache-dependency-path: constraints.txt
      - run: make demo PYTHON=python3
      - run: .venv/bin/python -m pip install --constraint constraints.txt pytest pytest-timeout pytest-xdist
      - run: .venv/bin/pytest --noconftest tests/unit/lab/cli/test_other_machines.py

  image:
    name: the image on ${{ matrix.machine }}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
      - uses: docker/setup-buildx-action@v4
      - uses: docker/build-push-action@v7
        with:
          context: .
          load: true
          tags: brokerlab
          cache-from: type=gha,scope=${{ matrix.machine }}
          cache-to: type=gha,scope=${{ matrix.machine }}
      - run: sh bin/try-image docker
