# Runs each step of .ci/full as its own job: every night and on demand. A release runs only its gate.
name: full
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      release:
        description: Run only the release gate, with fixed seeds
        type: boolean
  workflow_call:
    inputs:
      release:
        type: boolean

permissions:
  contents: read

env:
  RELEASE: ${{ inputs.release && 'true' || '' }}

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "steps=$(bash .ci/full ${RELEASE:+--release} --list | jq -R . | jq -sc .)" >>"$GITHUB_OUTPUT"

  step:
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the stress step and the upgrade campaign read the history
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
          cache: false # the step runs as root, with its own caches
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.step == 'deploy' || matrix.step == 's3' || matrix.step == 'production' || matrix.step == 'shellcheck'
        with:
          init-shell: none
      - name: Run the step as root
        env:
          STEP: ${{ matrix.step }}
        run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo env "PATH=$PATH" CI=true SEED=$((GITHUB_RUN_NUMBER * 100000)) bash .ci/full ${RELEASE:+--release} "$STEP"
      - name: Make the evidence readable
        if: failure()
        run: sudo chown -R "$USER" .
      # A failing fuzz input and a history of real processes cannot be reproduced from a seed.
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.step }}
          path: |
            histories
            **/testdata/fuzz
          if-no-files-found: ignore
