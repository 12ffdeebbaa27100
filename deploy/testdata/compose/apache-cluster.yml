x-kafka: &kafka
  image: apache/kafka:4.1.0
  healthcheck:
    test: ["CMD", "bash", "-c", "echo > /dev/tcp/localhost/9093"]
x-environment: &environment
  CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:29092,2@kafka-2:29092,3@kafka-3:29092
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: SSL-INTERNAL://:19093,SSL://:9093,CONTROLLER://:29092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SSL-INTERNAL:SSL,SSL:SSL,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: SSL-INTERNAL
  KAFKA_SECURITY_PROTOCOL: SSL
  KAFKA_SSL_KEYSTORE_FILENAME: kafka.keystore.jks
  KAFKA_SSL_KEYSTORE_CREDENTIALS: password
  KAFKA_SSL_KEY_CREDENTIALS: password
  KAFKA_SSL_TRUSTSTORE_FILENAME: kafka.truststore.jks
  KAFKA_SSL_TRUSTSTORE_CREDENTIALS: password
  KAFKA_SSL_CLIENT_AUTH: required
  KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: ""
  KAFKA_NUM_PARTITIONS: 4
  KAFKA_LOG_DIRS: /var/lib/kafka/data
services:
  kafka-1:
    <<: *kafka
    ports: ["29093:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "kafka-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: SSL-INTERNAL://kafka-1:19093,SSL://localhost:29093
  kafka-2:
    <<: *kafka
    ports: ["29094:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "kafka-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: SSL-INTERNAL://kafka-2:19093,SSL://localhost:29094
  kafka-3:
    <<: *kafka
    ports: ["29095:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "kafka-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: SSL-INTERNAL://kafka-3:19093,SSL://localhost:29095
volumes: {kafka-1: {}, kafka-2: {}, kafka-3: {}}
x-client:
  bootstrap.servers: localhost:29093,localhost:29094,localhost:29095
  security.protocol: SSL
  ssl.ca.location: secrets/cert.pem
  ssl.certificate.location: secrets/cert.pem
  ssl.key.location: secrets/key.pem
x-rejected-client: {ssl.certificate.location: "", ssl.key.location: ""}
