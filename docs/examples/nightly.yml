# A nightly run on one GitHub runner, built from a checkout of Highwater.
name: nightly
on:
  schedule:
    - cron: "0 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: build-${{ hashFiles('Cargo.lock') }}
      - name: Restore Kafka's jars and the earlier nights
        uses: actions/cache/restore@v4
        with:
          path: |
            ~/.cache/highwater
            results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      - run: sudo apt-get update && sudo apt-get install -y build-essential openjdk-17-jre-headless maven e2fsprogs
      - run: cargo build --release
      # Disk faults need root.
      - id: night
        run: sudo --preserve-env=HOME,HIGHWATER_NOTIFY_URL target/release/highwater nightly --budget 5h --keep 2GiB
        env:
          HIGHWATER_NOTIFY_URL: ${{ secrets.HIGHWATER_NOTIFY_URL }}
      - if: always() && steps.night.outcome != 'skipped'
        run: |
          sudo chown -R "$USER" results ~/.cache
          cat results/nightly/latest/summary.md >> "$GITHUB_STEP_SUMMARY"
      # actions/cache saves only after a successful job, but the next night needs the failed seeds.
      - if: always() && steps.night.outcome != 'skipped'
        uses: actions/cache/save@v4
        with:
          path: |
            ~/.cache/highwater
            results/nightly
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always() && steps.night.outcome != 'skipped'
        uses: actions/upload-artifact@v4
        with:
          name: night-${{ github.run_attempt }}
          path: results/nightly/latest/
