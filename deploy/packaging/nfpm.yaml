# The deb and rpm packages, which linux-packages builds with nFPM. Every file has a fixed owner and mode, so that a release is reproducible.
name: jocko
arch: ${PACKAGE_ARCHITECTURE}
version: ${PACKAGE_VERSION}
description: |-
  Kafka-compatible message broker
  Jocko implements the Apache Kafka protocol in one binary, which contains the
  broker and its command-line client.
maintainer: The Jocko authors
license: MIT
section: net
rpm:
  buildhost: localhost
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [shadow-utils]}
scripts:
  preinstall: deploy/packaging/preinstall
  postinstall: deploy/packaging/postinstall
  preremove: deploy/packaging/preremove
  postremove: deploy/packaging/postremove
contents:
  - {src: "${PACKAGE_BINARY}", dst: /usr/bin/jocko, expand: true, file_info: {mode: 0755}}
  - {dst: /etc/jocko, type: dir, file_info: {group: jocko, mode: 0750}}
  - {src: bin/release/systemd/server.properties, dst: /etc/jocko/server.properties, type: config|noreplace, file_info: &file {mode: 0644}}
  - {src: bin/release/systemd/jocko.env, dst: /etc/jocko/jocko.env, type: config|noreplace, file_info: *file}
  - {src: bin/release/systemd/jocko.service, dst: /usr/lib/systemd/system/jocko.service, file_info: *file}
  - {src: bin/release/man/*, dst: /usr/share/man/man1/, file_info: *file}
  - {src: bin/release/completions/jocko.bash, dst: /usr/share/bash-completion/completions/jocko, file_info: *file}
  - {src: bin/release/completions/jocko.fish, dst: /usr/share/fish/vendor_completions.d/jocko.fish, file_info: *file}
  - {src: bin/release/completions/jocko.zsh, dst: /usr/share/zsh/vendor-completions/_jocko, packager: deb, file_info: *file}
  - {src: bin/release/completions/jocko.zsh, dst: /usr/share/zsh/site-functions/_jocko, packager: rpm, file_info: *file}
  - {src: bin/release/config/*, dst: /usr/share/jocko/config/, file_info: *file}
  - {src: bin/release/systemd/cluster.env, dst: /usr/share/jocko/config/cluster.env, file_info: *file}
  - {src: bin/release/monitoring/*, dst: /usr/share/jocko/monitoring/, file_info: *file}
  - {src: bin/release/*.md, dst: /usr/share/doc/jocko/, file_info: *file}
  - {src: bin/release/docs, dst: /usr/share/doc/jocko/docs, file_info: *file}
  - {src: bin/release/LICENSE, dst: /usr/share/doc/jocko/copyright, file_info: *file}
  - {src: bin/release/THIRD_PARTY_NOTICES.txt, dst: /usr/share/doc/jocko/THIRD_PARTY_NOTICES.txt, file_info: *file}
