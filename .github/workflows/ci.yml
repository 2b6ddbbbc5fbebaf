# Runs .ci/run, the same script that contributors run locally.
name: ci
on:
  pull_request:
  push:
    branches: [main]
  # These run everything, with the vendored OpenSSL. A commit runs one shard of the tests that take turns.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Each release of Rust adds lints, which would fail unchanged code.
  RUST_IMAGE: rust:1.100-bookworm

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        steps: ["", "archive outside"]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # .ci/run compares with the base of the change.
          fetch-depth: 0
      - run: docker build --tag highwater-ci - <.ci/Dockerfile
      # Dependencies, including OpenSSL and librdkafka, are reused until the lock file changes.
      - uses: actions/cache@v4
        with:
          path: ${{ runner.temp }}/build
          key: build-${{ strategy.job-index }}-${{ hashFiles('Cargo.lock', '.cargo/*') }}
          restore-keys: build-${{ strategy.job-index }}-
      - name: Allow unprivileged user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # .ci/run needs Debian and root, and starts its own Docker engine. A `container:` job would
      # mount the runner's engine instead, whose containers cannot see the job's files. Disk faults
      # need the host's /dev, where new loop devices appear.
      - name: Run .ci/run
        env:
          HIGHWATER_TEST_SHARD: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '1/1' || '' }}
          # A pull request is compared with origin/main.
          HIGHWATER_BASE: ${{ github.event_name == 'push' && !github.event.created && !github.event.forced && github.event.before || '' }}
        run: >-
          docker run --rm --privileged --init --cgroupns host --env HIGHWATER_TEST_SHARD --env HIGHWATER_BASE
          --volume /dev:/dev --volume /var/lib/docker --volume "$PWD:/checkout:ro"
          --volume "$RUNNER_TEMP/build/registry:/usr/local/cargo/registry"
          --volume "$RUNNER_TEMP/build/target:/highwater/target"
          highwater-ci sh -ec '
          cp -R /checkout/. /highwater;
          /highwater/.ci/run ${{ matrix.steps }}'
      # The container wrote as root. Test binaries are rebuilt anyway, and would fill the cache.
      - name: Prepare the cache
        run: |
          sudo chown -R "$(id -u):$(id -g)" "$RUNNER_TEMP/build"
          cd "$RUNNER_TEMP/build/target"
          rm -rf drivers evidence tmp
          rm -rf ./*/build/highwater ./*/build/highwater-*

  # The `detects_*` tests check that a seeded bug fails its unit test. They need their own build.
  seeded-bugs:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: >-
          docker run --rm --init --env OPENSSL_NO_VENDOR=1 --volume "$PWD:/highwater" --workdir /highwater "$RUST_IMAGE"
          cargo test --locked -p highwater-broker -p highwater-replication --features seeded-bugs --lib detects_

  # `cargo test` edits only a sample of the recorded runs' records.
  every-record:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: >-
          docker run --rm --init --env OPENSSL_NO_VENDOR=1 --env HIGHWATER_MUTANTS=all
          --volume "$PWD:/highwater" --workdir /highwater "$RUST_IMAGE"
          cargo test --locked --release -p highwater-checkers --test every_record

  # `cargo test` tries only a sample of the relay's lies. Its clusters need namespaces.
  lies:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: >-
          docker run --rm --privileged --init --env OPENSSL_NO_VENDOR=1
          --env HIGHWATER_LIES=all --env HIGHWATER_REQUIRE=namespaces
          --volume "$PWD:/highwater" --workdir /highwater "$RUST_IMAGE"
          cargo test --locked --test e2e lies:: -- --nocapture

  # `cargo test` tries only a sample of the relay's removals.
  removals:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: >-
          docker run --rm --privileged --init --env OPENSSL_NO_VENDOR=1
          --env HIGHWATER_REMOVALS=all --env HIGHWATER_REQUIRE=namespaces
          --volume "$PWD:/highwater" --workdir /highwater "$RUST_IMAGE"
          cargo test --locked --test e2e removals:: -- --nocapture

  # `cargo test` runs only fixed seeds of the broker's simulation. A failure prints its seed and steps.
  simulation:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: >-
          docker run --rm --init --env OPENSSL_NO_VENDOR=1 --env SIMULATION_SECONDS=1200
          --volume "$PWD:/highwater" --workdir /highwater "$RUST_IMAGE"
          cargo test --locked --release -p highwater-broker --lib -- --include-ignored --nocapture
          replicas_agree transactions_are_atomic whole_damage_matrix
