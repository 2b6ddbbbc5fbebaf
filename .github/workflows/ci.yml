# Runs .ci/run, the same script that contributors run locally.
name: ci
on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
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
      # Debian's Go is too old for the example driver and broker.
      - uses: actions/setup-go@v5
        with:
          go-version-file: drivers/franz-go/go.mod
          cache: false
      - name: Allow unprivileged user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # .ci/run needs Debian and root, and starts its own Docker engine. A `container:` job would
      # mount the runner's engine instead, whose containers cannot see the job's files. Disk faults
      # need the host's /dev, where new loop devices appear.
      - name: Run .ci/run
        run: >-
          docker run --rm --privileged --init --cgroupns host
          --volume /dev:/dev --volume /var/lib/docker --volume "$PWD:/checkout:ro"
          --volume "$(go env GOROOT):/usr/local/go:ro"
          rust:1-bookworm sh -ec '
          ln -s /usr/local/go/bin/go /usr/local/bin/go;
          cp -R /checkout /highwater;
          rustup component add clippy rustfmt;
          /highwater/.ci/run ${{ matrix.steps }}'
