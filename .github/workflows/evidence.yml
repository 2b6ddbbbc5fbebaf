# Measures the published claims in shards. The artifact `docs-data` has the regenerated tables.
name: evidence
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  measure:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: docker build --tag highwater-ci - <.ci/Dockerfile
      - name: Measure this shard's claims
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
        # As in ci.yml, the script needs Debian, root and the host's /dev.
        run: >-
          docker run --rm --privileged --init --cgroupns host --env SHARD
          --volume /dev:/dev --volume "$PWD:/highwater" --workdir /highwater
          highwater-ci sh -ec '
          git config --global --add safe.directory /highwater;
          .ci/run packages;
          python3 -B .ci/evidence --again --shard "$SHARD"'
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: records-${{ matrix.shard }}
          path: docs/data/records.jsonl

  tables:
    needs: measure
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
      - uses: actions/download-artifact@v4
        with:
          pattern: records-*
          path: ${{ runner.temp }}/shards
      - run: python3 -B .ci/evidence --merge "$RUNNER_TEMP"/shards/*/records.jsonl
      - uses: actions/upload-artifact@v4
        with:
          name: docs-data
          path: docs/data
