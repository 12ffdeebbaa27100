# The apply file of every broker in TestProduction, on both sites.
topics:
  # Early deletion must spare these two, because they stay within their fair share.
  - {name: clicks}
  - {name: orders}
  - {name: history, configs: {remote.storage.enable: true, retention.ms: -1}}
  - {name: jobs, configs: {remote.storage.enable: true, local.retention.ms: 40s, segment.ms: 10s}}
  - {name: payments, configs: {retention.ms: 30d, retention.bytes: 8MB, remote.storage.enable: true, local.retention.ms: 40s, segment.ms: 10s}}
  - {name: profiles, configs: {cleanup.policy: compact, segment.ms: 20s, min.cleanable.dirty.ratio: 0.01}}
  - {name: sessions, partitions: 1, configs: {cleanup.policy: compact, segment.ms: 1s, min.cleanable.dirty.ratio: 0.01}}
  - {name: logs}
users:
  - {name: shop, password: "${env:FIRST_PASSWORD}"}
  - {name: office, password: "${env:FIRST_PASSWORD}"}
  - {name: archive, password: "${env:FIRST_PASSWORD}"}
  - {name: contractor, password: "${env:FIRST_PASSWORD}"}
  - {name: mirror, password: "${env:FIRST_PASSWORD}"}
acls:
  - {principal: shop, operations: [write], topic: clicks}
  - {principal: shop, operations: [write], topic: jobs}
  - {principal: shop, operations: [write], topic: orders}
  - {principal: shop, operations: [write], topic: payments, transactional_id: payments}
  - {principal: shop, operations: [write], topic: profiles}
  - {principal: shop, operations: [write], topic: sessions}
  - {principal: office, operations: [read], topic: clicks, group: analytics}
  - {principal: office, operations: [read], topic: jobs, group: workers}
  - {principal: office, operations: [read], topic: orders, group: shipping}
  - {principal: office, operations: [read], topic: payments, group: billing}
  - {principal: office, operations: [read], topic: profiles, group: mailing}
  - {principal: office, operations: [read], topic: logs}
  - {principal: office, operations: [read], topic: sessions}
  - {principal: office, operations: [read], topic: history, group: auditing}
  - {principal: archive, operations: [write], topic: history}
  - {principal: contractor, operations: [read], topic: orders}
  - {principal: mirror, operations: [read, describe_configs], topic: "*"}
  - {principal: mirror, operations: [describe], group: "*", cluster: true}
quotas:
  - {user: shop, limits: {producer_byte_rate: 5MB}}
