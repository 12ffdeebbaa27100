topics:
  - name: new
  - name: jobs
    configs: {retention.ms: 1}
users:
  - name: carol
quotas:
  - user: bob
    limits: {producer_byte_rate: 1MB}
