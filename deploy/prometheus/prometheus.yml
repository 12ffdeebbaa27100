# Prometheus configuration for deploy/compose.yml. The alert rules work with any job name.
global:
  scrape_interval: 15s
rule_files:
  - /etc/prometheus/alerts.yml
scrape_configs:
  - job_name: jocko
    static_configs:
      - targets: ["jocko:9680"]
