name: ci
on:
  push:
    branches: [main, master]
  pull_request:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: mamba-org/setup-micromamba@v2 # installs shellcheck
        with:
          init-shell: none
      - name: Install kcat
        run: sudo apt-get update -q && sudo apt-get install -q -y kcat
      - name: Run the checks for a change
        run: bash .ci/run

  # The release gate runs the ARM64 build only under an emulator, which does not reorder memory accesses as ARM processors do.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
          cache-dependency-path: "**/go.sum"
      - name: Run the unit tier and the race detector
        run: bash .ci/run test race

  desktop:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
      - name: Start a cluster
        shell: bash
        run: |
          go build -o bin/ ./cmd/jocko
          bin/jocko dev --nodes 3 --sample &
          bin/jocko cluster health --wait 60s
          kill $!
      - name: Test storage on the host's file system
        run: go test -run "OnHostFileSystem|OpenFileSurvives" ./internal/base/vfs ./jockotest

  compose:
    strategy:
      fail-fast: false
      matrix:
        file: [compose.yml, compose-cluster.yml]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    env:
      COMPOSE_FILE: deploy/${{ matrix.file }}
    steps:
      - uses: actions/checkout@v5
      - name: Install kcat
        run: sudo apt-get update -q && sudo apt-get install -q -y kcat
      - name: Build the image and start the services
        run: docker compose up --build --wait --wait-timeout 300
      - name: Write and read a record, and use the console
        shell: bash
        run: |
          echo first | timeout 60 kcat -b localhost:9092 -P -t orders
          timeout 60 kcat -b localhost:9092 -C -t orders -c 1 | grep -x first
          curl --fail-with-body --max-time 60 http://localhost:9680/api/topics | grep orders
      - name: Print the logs
        if: failure()
        run: docker compose logs

  govulncheck:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...
