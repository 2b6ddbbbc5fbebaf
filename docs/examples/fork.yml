# Nights and pull requests of a fork of Kafka, on one GitHub runner. The fork's repository has the
# suites in highwater/, with systems = ["kafka@."]. Set HIGHWATER_REPOSITORY to this project's URL.
name: highwater
on:
  schedule:
    - cron: "0 1 * * *"
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    concurrency: highwater-${{ github.head_ref || 'nightly' }}
    env:
      IS_NIGHT: ${{ github.event_name == 'schedule' }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: 17, cache: gradle }
      - run: ./gradlew jar
      - id: rig
        uses: actions/cache@v4
        with: { path: ~/.cargo/bin/highwater, key: highwater-1 }
      - if: steps.rig.outputs.cache-hit != 'true'
        run: cargo install --locked --git "$REPOSITORY" highwater
        env:
          REPOSITORY: ${{ vars.HIGHWATER_REPOSITORY }}
      - name: Restore the earlier nights and their builds
        if: env.IS_NIGHT == 'true'
        uses: actions/cache/restore@v4
        with:
          path: results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      # Disk faults need root.
      - id: run
        run: |
          flags="highwater/pull-request.toml --budget 20m"
          [ "$IS_NIGHT" = false ] || flags="highwater/nightly.toml --budget 5h --keep 4GiB"
          sudo --preserve-env=HOME,JAVA_HOME,HIGHWATER_NOTIFY_URL ~/.cargo/bin/highwater nightly $flags
        env:
          HIGHWATER_NOTIFY_URL: ${{ github.event_name == 'schedule' && secrets.HIGHWATER_NOTIFY_URL || '' }}
      - if: always() && steps.run.outcome != 'skipped'
        run: |
          sudo chown -R "$USER" results
          cat results/nightly/latest/summary.md >> "$GITHUB_STEP_SUMMARY"
      # actions/cache saves only after a successful job, but the next night continues a failed one.
      - if: always() && steps.run.outcome != 'skipped' && env.IS_NIGHT == 'true'
        uses: actions/cache/save@v4
        with:
          path: results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always() && steps.run.outcome != 'skipped'
        uses: actions/upload-artifact@v4
        with:
          name: highwater-${{ github.run_attempt }}
          path: results/nightly/latest/
