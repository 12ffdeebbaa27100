services:
  kafka:
    image: bitnami/kafka:4.0
    user: "1001"
    ports: ["9094:9094"]
    environment:
      - KAFKA_CLUSTER_ID=abcdefghijklmnopqrstuv
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=kafka:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=INTERNAL://:9092,CONTROLLER://:9093,CLIENT://:9094
      - KAFKA_CFG_ADVERTISED_LISTENERS=INTERNAL://:9092,CLIENT://localhost:9094
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,CLIENT:SASL_SSL
      - KAFKA_CFG_INTER_BROKER_LISTENER_NAME=INTERNAL
      - KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
      - KAFKA_CFG_NUM_PARTITIONS=4
      - KAFKA_CONTROLLER_USER=controller
      - KAFKA_CONTROLLER_PASSWORD=controller-secret
      - KAFKA_CLIENT_USERS=bob,alice
      - KAFKA_CLIENT_PASSWORDS=bob-secret,alice-secret
      - KAFKA_CLIENT_LISTENER_NAME=CLIENT
      - KAFKA_CERTIFICATE_PASSWORD=changeit
      - KAFKA_TLS_TYPE=JKS
    volumes: ["./secrets:/opt/bitnami/kafka/config/certs:ro", "data:/bitnami"]
    healthcheck:
      test: /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server PLAINTEXT://localhost:9092 --create --if-not-exists --topic health --partitions 1 --replication-factor 1 && kafka-topics.sh --bootstrap-server localhost:9092 --topic health --describe
volumes: {data: {}}
x-client:
  bootstrap.servers: localhost:9094
  security.protocol: SASL_SSL
  sasl.mechanisms: PLAIN
  sasl.username: alice
  sasl.password: alice-secret
  ssl.ca.location: secrets/cert.pem
  ssl.certificate.location: secrets/cert.pem
  ssl.key.location: secrets/key.pem
x-rejected-client: {sasl.password: bob-secret}
