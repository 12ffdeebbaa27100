"""Confluent's serializers and deserializers; see schema_registry_test.go for the protocol."""

import base64
import json
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

job = json.load(sys.stdin)
registry = SchemaRegistryClient({"url": job["url"], "ssl.ca.location": job["ca"], "basic.auth.user.info": job["login"]})

pool = descriptor_pool.DescriptorPool()
for file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(job["descriptors"])).file:
    pool.Add(file)
Order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serialize(kind, context):
    if kind == "PROTOBUF":
        return ProtobufSerializer(Order, registry)(json_format.ParseDict(job["order"], Order()), context)
    given = job["schemas"][kind]
    schema = Schema(given["schema"], kind, [SchemaReference(**r) for r in given["references"]])
    serializer = AvroSerializer(registry, schema) if kind == "AVRO" else JSONSerializer(schema, registry)
    return serializer(job["order"], context)


def deserialize(kind, data, context):
    if kind == "PROTOBUF":
        return json_format.MessageToDict(ProtobufDeserializer(Order, None, registry)(data, context))
    deserializer = AvroDeserializer(registry) if kind == "AVRO" else JSONDeserializer(None, schema_registry_client=registry)
    return deserializer(data, context)


for record in job["records"]:
    context = SerializationContext(record["topic"], MessageField.VALUE)
    if record.get("data"):
        record["order"] = deserialize(record["type"], base64.b64decode(record["data"]), context)
    else:
        record["data"] = base64.b64encode(serialize(record["type"], context)).decode()
json.dump(job["records"], sys.stdout)
