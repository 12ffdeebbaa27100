# The apply file of every broker in TestProduction, on both sites.
topics:
  # Early deletion must spare these three, because they stay within their fair share.
  - {name: clicks}
  - {name: jobs}
  - {name: orders}
  - {name: payments, configs: {retention.ms: 30d, retention.bytes: 8MB}}
  - {name: profiles, configs: {cleanup.policy: compact, segment.ms: 20s, min.cleanable.dirty.ratio: 0.01}}
  - {name: sessions, partitions: 1, configs: {cleanup.policy: compact, segment.ms: 1s, min.cleanable.dirty.ratio: 0.01}}
  - {name: logs}
users:
  - {name: shop, password: "${env:FIRST_PASSWORD}"}
  - {name: office, password: "${env:FIRST_PASSWORD}"}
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
  - {principal: contractor, operations: [read], topic: orders}
  - {principal: mirror, operations: [read, describe_configs], topic: "*"}
  - {principal: mirror, operations: [describe], group: "*", cluster: true}
quotas:
  - {user: shop, limits: {producer_byte_rate: 5MB}}
