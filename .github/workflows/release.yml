# Publishes a tagged commit after it has passed the release gate. See docs/internals/releasing.md.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: deploy/packaging/check-version "${GITHUB_REF_NAME#v}" false

  checks:
    needs: version
    uses: ./.github/workflows/full.yml
    with:
      release: true

  publish:
    needs: checks
    runs-on: ubuntu-latest
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # GoReleaser reads the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: .go-version
          cache: false # a release must not depend on what other jobs have cached
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the release tools
        run: |
          micromamba create -q -y -p "$RUNNER_TEMP/tools" --override-channels -c conda-forge --no-deps -f deploy/tools.txt
          echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"
      - name: Name the release
        run: |
          echo "VERSION=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
          echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
      - name: Build the archives, packages, SBOMs and chart
        run: |
          make dist
          deploy/packaging/package-chart "$IMAGE" "$VERSION" dist
          cp bin/release/THIRD_PARTY_NOTICES.txt .
          mkdir dist/assets
          mv dist/*.{tar.gz,zip,deb,rpm,spdx.json} dist/SHA256SUMS dist/assets
      - name: Run the image
        run: |
          docker build -f deploy/Dockerfile -t jocko .
          docker run -d --name jocko -p 127.0.0.1:9092:9092 jocko
          docker exec jocko jocko cluster health --wait 60s
          docker exec jocko jocko version | grep -F "jocko $VERSION "
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/assets/*

      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3 # Helm uses this login too
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Publish the image
        uses: docker/build-push-action@v6
        with:
          context: .
          file: deploy/Dockerfile
          platforms: linux/amd64,linux/arm64
          push: true
          sbom: true
          tags: ${{ env.IMAGE }}:${{ env.VERSION }}
          labels: |
            org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
            org.opencontainers.image.revision=${{ github.sha }}
            org.opencontainers.image.version=${{ env.VERSION }}
      - name: Publish the chart
        run: helm push "dist/jocko-$VERSION.tgz" "oci://${IMAGE%/*}/charts"
      # This comes last, so that a release is announced only when all its parts exist.
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="[$VERSION]" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md |
            sed "s|](docs/|]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/|g" >dist/notes.md
          prerelease=false
          if [[ $VERSION == *-* ]]; then prerelease=true; fi
          gh release create "$GITHUB_REF_NAME" dist/assets/* --verify-tag --title "Jocko $VERSION" \
            --notes-file dist/notes.md --prerelease="$prerelease"

  site:
    needs: publish
    runs-on: ubuntu-latest
    environment: github-pages
    permissions:
      contents: read
      pages: write
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - run: make site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: bin/site
      - uses: actions/deploy-pages@v4
