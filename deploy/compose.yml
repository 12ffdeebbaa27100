# A broker with Prometheus, the alert rules and the dashboard, reachable only from localhost:
#
#   docker compose -f deploy/compose.yml up --build
#
# Kafka is on localhost:9092, the web console on localhost:9680, Prometheus on localhost:9090 and Grafana on
# localhost:3000. None of them requires a login.
services:
  jocko:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      JOCKO_LISTENERS: PLAINTEXT://:9092,INSIDE://:29092
      JOCKO_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,INSIDE://jocko:29092
      JOCKO_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT
      JOCKO_CONSOLE_ENABLE: "true"
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9680:9680
    volumes:
      - jocko:/var/lib/jocko
    stop_grace_period: 2m
    restart: unless-stopped
    ulimits:
      nofile: 100000
  prometheus:
    image: prom/prometheus:v3.5.0
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports:
      - 127.0.0.1:9090:9090
    depends_on:
      jocko:
        condition: service_healthy
  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/jocko.json
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/jocko.json:/var/lib/grafana/dashboards/jocko.json:ro
    ports:
      - 127.0.0.1:3000:3000
    depends_on:
      - prometheus
volumes:
  jocko:
  prometheus:
