# A three-broker cluster on localhost. The cluster secret in this file is for evaluation only; to generate your own,
# see docs/manual/deploy.md.
#
#   docker compose -f deploy/compose-cluster.yml up --build
#
# The brokers listen on localhost:9092, localhost:9192 and localhost:9292. The web console is on localhost:9680,
# localhost:9780 and localhost:9880, without login.
x-jocko: &jocko
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  stop_grace_period: 2m
  restart: unless-stopped
  ulimits:
    nofile: 100000
x-environment: &environment
  JOCKO_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT
  JOCKO_CLUSTER_LISTENER: ":9093"
  JOCKO_SERF_LISTENER: ":7946"
  JOCKO_CLUSTER_JOIN: jocko-1,jocko-2,jocko-3
  JOCKO_CLUSTER_BOOTSTRAP_EXPECT: "3"
  JOCKO_CLUSTER_SECRET: only-for-trying-it-on-one-machine
  JOCKO_CONSOLE_ENABLE: "true"
  # From inside a container, the other brokers are not at localhost.
  JOCKO_CONSOLE_LISTENER_NAME: INSIDE
services:
  jocko-1:
    <<: *jocko
    environment:
      <<: *environment
      JOCKO_LISTENERS: PLAINTEXT://:9092,INSIDE://:29092
      JOCKO_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,INSIDE://jocko-1:29092
      JOCKO_CLUSTER_ADVERTISED_HOST: jocko-1
      JOCKO_NODE_ID: "1"
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9680:9680
    volumes:
      - jocko-1:/var/lib/jocko
  jocko-2:
    <<: *jocko
    environment:
      <<: *environment
      JOCKO_LISTENERS: PLAINTEXT://:9192,INSIDE://:29092
      JOCKO_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9192,INSIDE://jocko-2:29092
      JOCKO_CLUSTER_ADVERTISED_HOST: jocko-2
      JOCKO_NODE_ID: "2"
    ports:
      - 127.0.0.1:9192:9192
      - 127.0.0.1:9780:9680
    volumes:
      - jocko-2:/var/lib/jocko
  jocko-3:
    <<: *jocko
    environment:
      <<: *environment
      JOCKO_LISTENERS: PLAINTEXT://:9292,INSIDE://:29092
      JOCKO_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9292,INSIDE://jocko-3:29092
      JOCKO_CLUSTER_ADVERTISED_HOST: jocko-3
      JOCKO_NODE_ID: "3"
    ports:
      - 127.0.0.1:9292:9292
      - 127.0.0.1:9880:9680
    volumes:
      - jocko-3:/var/lib/jocko
volumes:
  jocko-1:
  jocko-2:
  jocko-3:
