"""Produces a record over SASL_SSL, consumes it and prints it. See sasl_test.go."""

import sys

library, token_url, addr, ca, topic, mechanism, user, password = sys.argv[1:]


def confluent():
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    conf = {"bootstrap.servers": addr, "security.protocol": "SASL_SSL", "ssl.ca.location": ca, "sasl.mechanism": mechanism}
    if mechanism == "OAUTHBEARER":  # librdkafka fetches its own token
        conf.update({
            "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": token_url,
            "sasl.oauthbearer.client.id": user, "sasl.oauthbearer.client.secret": user + "-secret",
        })
    else:
        conf.update({"sasl.username": user, "sasl.password": password})
    producer = Producer(conf)
    producer.produce(topic, topic.encode())
    if producer.flush(60) > 0:
        raise TimeoutError("the record was not delivered")
    consumer = Consumer({**conf, "group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 100})
    consumer.assign([TopicPartition(topic, 0, 0)])
    message = consumer.poll(60)
    if message.error():
        raise KafkaException(message.error())
    consumer.close()
    return message.value()


def kafka_python():
    from kafka import KafkaConsumer, KafkaProducer, TopicPartition

    conf = dict(
        bootstrap_servers=addr, security_protocol="SASL_SSL", ssl_cafile=ca, sasl_mechanism=mechanism,
        sasl_plain_username=user, sasl_plain_password=password,
    )
    producer = KafkaProducer(**conf)
    producer.send(topic, topic.encode()).get(timeout=60)
    producer.close()
    consumer = KafkaConsumer(auto_offset_reset="earliest", consumer_timeout_ms=60000, fetch_max_wait_ms=100, **conf)
    consumer.assign([TopicPartition(topic, 0)])
    value = next(consumer).value
    consumer.close()
    return value


print({"confluent": confluent, "kafka-python": kafka_python}[library]().decode())
