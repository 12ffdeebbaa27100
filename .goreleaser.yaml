# The output depends only on the commit and on the versions of Go, of nFPM and of the programs in deploy/tools.txt. Every
# file therefore has a fixed owner, mode and modification time. See docs/internals/releasing.md.
version: 2
project_name: jocko

before:
  hooks:
    - deploy/packaging/check-version {{ .Version }} {{ .IsSnapshot }}
    - deploy/packaging/check-licenses
    - deploy/packaging/generate bin/release

builds:
  - main: ./cmd/jocko
    env: [CGO_ENABLED=0]
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64, windows_arm64]
    flags: [-trimpath, -buildvcs=true]
    ldflags: ["-s -w -buildid="]
    mod_timestamp: "{{ .CommitTimestamp }}"
    hooks:
      post:
        - cmd: deploy/packaging/linux-packages "{{ .Path }}" {{ .Os }} {{ .Arch }} {{ .Version }}
          env: ["SOURCE_DATE_EPOCH={{ .CommitTimestamp }}"]

archives:
  - formats: [tar.gz]
    format_overrides:
      - {goos: windows, formats: [zip]}
    wrap_in_directory: true
    builds_info: {owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}"}
    files:
      - src: bin/release/**
        dst: .
        info: {owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}"}

sboms:
  - id: sbom
    artifacts: archive
    documents: ["{{ .ArtifactName }}.spdx.json"]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]
    args: [$artifact, --output, spdx-json=$document]

checksum:
  name_template: SHA256SUMS
  ids: [default] # An SBOM has its time of creation, so its checksum is not reproducible.
  extra_files: [{glob: dist/*.deb}, {glob: dist/*.rpm}]

snapshot:
  version_template: '{{ envOrDefault "SOURCE_VERSION" .Version }}-snapshot'

# .github/workflows/release.yml publishes the files, with the notes in CHANGELOG.md.
changelog:
  disable: true
release:
  disable: true
