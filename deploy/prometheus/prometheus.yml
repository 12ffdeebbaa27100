# Prometheus configuration for deploy/compose.yml. The alert rules and the dashboard expect the job name "jocko".
global:
  scrape_interval: 15s
rule_files:
  - /etc/prometheus/alerts.yml
scrape_configs:
  - job_name: jocko
    static_configs:
      - targets: ["jocko:9680"]
