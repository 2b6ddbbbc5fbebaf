# Nights and pull requests of a fork of Kafka, on one GitHub runner. `highwater nightly init --fork` writes this
# file, and the suites in highwater/.
#
# After a failed night, run `gh run download RUN --name highwater-1` in your checkout. Each command of the
# report then works there. `highwater findings accept` changes highwater/known-issues.toml, which you commit.
name: highwater
on:
  # GitHub runs a schedule only on the default branch, and in a public fork only once you enable it.
  schedule:
    - cron: "0 1 * * *"
  workflow_dispatch:
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    concurrency: highwater-${{ github.head_ref || 'nightly' }}
    env:
      IS_NIGHT: ${{ github.event_name != 'pull_request' }}
      # A pull request from another fork gets no repository variables.
      HIGHWATER_REPOSITORY: https://example.com/highwater.git
      HIGHWATER_COMMIT: 86e889a5
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: 17, cache: gradle }
      - run: ./gradlew jar
      # A night is incomplete without the scenarios that set a node's clock.
      - if: env.IS_NIGHT == 'true'
        run: sudo apt-get update -qq && sudo apt-get install -y -qq faketime
      # actions/cache saves only after a successful job, so both caches are saved explicitly.
      - id: rig
        uses: actions/cache/restore@v4
        with:
          path: ~/.cargo/bin/highwater
          key: highwater-${{ env.HIGHWATER_COMMIT }}
      - if: steps.rig.outputs.cache-hit != 'true'
        run: cargo install --locked --git "$HIGHWATER_REPOSITORY" --rev "$HIGHWATER_COMMIT" highwater
      - if: steps.rig.outputs.cache-hit != 'true'
        uses: actions/cache/save@v4
        with:
          path: ~/.cargo/bin/highwater
          key: highwater-${{ env.HIGHWATER_COMMIT }}
      - name: Restore the earlier nights and their builds
        if: env.IS_NIGHT == 'true'
        uses: actions/cache/restore@v4
        with:
          path: results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      # Disk faults need root. Without the link, a night that cannot start shows no earlier report.
      - id: run
        run: |
          rm -f results/nightly/latest
          flags="highwater/pull-request.toml --budget 10m"
          [ "$IS_NIGHT" = false ] || flags="highwater/nightly.toml --budget 5h --keep 4GiB"
          sudo --preserve-env=HOME,JAVA_HOME,HIGHWATER_NOTIFY_URL ~/.cargo/bin/highwater nightly $flags
        env:
          HIGHWATER_NOTIFY_URL: ${{ github.event_name != 'pull_request' && secrets.HIGHWATER_NOTIFY_URL || '' }}
      - if: always() && steps.run.outcome != 'skipped'
        run: |
          sudo chown -R "$USER" results
          cat results/nightly/latest/summary.md >> "$GITHUB_STEP_SUMMARY"
          mkdir -p "$RUNNER_TEMP/artifact/results"
          tar -C results -c -T results/nightly/latest/files.txt | tar -C "$RUNNER_TEMP/artifact/results" -x
      - if: always() && steps.run.outcome != 'skipped' && env.IS_NIGHT == 'true'
        uses: actions/cache/save@v4
        with:
          path: results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always() && steps.run.outcome != 'skipped'
        uses: actions/upload-artifact@v4
        with:
          name: highwater-${{ github.run_attempt }}
          path: ${{ runner.temp }}/artifact
