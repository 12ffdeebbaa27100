"""Writes vectors.json: records from Confluent's Python serializers, their schemas, and the expected JSON.

    pip install 'confluent-kafka[avro,protobuf,json,schemaregistry]' grpcio-tools
    python generate.py
"""
import base64, decimal, importlib, json, os, site, sys, tempfile

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, topic_subject_name_strategy
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format
import grpc_tools.protoc

registry = SchemaRegistryClient.new_client({"url": "mock://"})
conf = {"subject.name.strategy": topic_subject_name_strategy}
records, texts = [], {}


def add(name, format, serializer, value, want):
    data = serializer(value, SerializationContext(name, MessageField.VALUE))
    records.append({"name": name, "format": format, "data": base64.b64encode(data).decode(), "want": want})


def compact(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def record(name, /, **fields):
    return {"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]}


def avro(name, schema, value, want=None, refs=()):
    serializer = AvroSerializer(registry, Schema(json.dumps(schema), "AVRO", list(refs)), conf=conf)
    add(name, "avro", serializer, value, want or compact(value))


def reference(name, schema, refs=()):
    registry.register_schema(name, Schema(json.dumps(schema), "AVRO", list(refs)))
    return SchemaReference(name, name, registry.get_latest_version(name).version)


optional = ["null", "string"]
avro("avro-types",
     record("shop.Order", max="long", min="long", n="int", yes="boolean", f="float", d="double", text="string",
            absent=optional, empty=optional, state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
            previous="State", none={"type": "array", "items": "int"}, counts={"type": "map", "values": "long"}),
     {"max": 2**63 - 1, "min": -2**63, "n": -2**31, "yes": True, "f": 0.1, "d": 1e300, "text": 'é <"\n\\', "absent": None,
      "empty": "", "state": "PAID", "previous": "NEW", "none": [], "counts": {"b": 2**53 + 1, "a": 0}})
money = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
avro("avro-logical",
     record("Logical", big=money, small=money, raw="bytes", id={"type": "fixed", "name": "Id", "size": 2},
            at={"type": "long", "logicalType": "timestamp-millis"}, nan="double"),
     {"big": decimal.Decimal("123456789012345678901234.50"), "small": decimal.Decimal("-0.05"), "raw": b"\xff\x00",
      "id": b"ab", "at": 1700000000123, "nan": float("nan")},
     '{"big":123456789012345678901234.50,"small":-0.05,"raw":"/wA=","id":"YWI=","at":1700000000123,"nan":"NaN"}')
avro("avro-recursive", record("a.List", v="int", next=["null", "List"]), {"v": 1, "next": {"v": 2, "next": None}})
avro("avro-string", {"type": "string"}, "key")
avro("avro-bytes", {"type": "bytes"}, b"\x01\x02", '"AQI="')
city = reference("geo.City", record("geo.City", name="string"))
address = reference("geo.Address", record("geo.Address", city="City"), [city])
avro("avro-references", record("crm.User", home="geo.Address", born="geo.City"),
     {"home": {"city": {"name": "Oslo"}}, "born": {"name": "Lima"}}, refs=[address, city])

value = {"id": 2**63 - 1, "absent": None, "empty": ""}
add("json", "json", JSONSerializer('{"title":"T","type":"object"}', registry, conf=conf), value, compact(value))

common = """calendar_period color date datetime dayofweek decimal expr fraction interval latlng money month phone_number
    postal_address quaternion timeofday""".split()
messages = "Color Date DateTime Decimal Expr Fraction Interval LatLng Money PhoneNumber PostalAddress Quaternion TimeOfDay"
protos = {
    "item.proto": 'syntax = "proto3"; package shop; message Item { string sku = 1; }',
    "order.proto": """syntax = "proto3"; package shop;
import "item.proto"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
message Order {
  int64 order_id = 1; uint64 max = 2; optional string absent = 3; optional string empty = 4; int32 zero = 5;
  repeated Item items = 6; map<string, sint64> counts = 7; google.protobuf.Timestamp at = 8;
  google.protobuf.Any extra = 9; repeated State states = 10; bytes raw = 11; repeated double weights = 12;
  enum State { NEW = 0; PAID = 1; }
}
message Outer { message First {} message Second { string name = 1; } }""",
    "common.proto": 'syntax = "proto3";\n' + "".join(f'import "google/type/{n}.proto";\n' for n in common) +
    "message Common {\n" + "".join(f"  google.type.{m} f{i} = {i};\n" for i, m in enumerate(
        messages.split() + ["CalendarPeriod", "DayOfWeek", "Month"], 1)) + "}",
}
with tempfile.TemporaryDirectory() as tmp:
    for name, text in protos.items():
        with open(os.path.join(tmp, name), "w") as f:
            f.write(text)
    includes = [tmp, os.path.join(os.path.dirname(grpc_tools.__file__), "_proto"), *site.getsitepackages()]
    assert grpc_tools.protoc.main(["protoc", *("-I" + i for i in includes), "--python_out=" + tmp, *protos]) == 0
    sys.path.insert(0, tmp)
    item, order, types = (importlib.import_module(n[:-6] + "_pb2") for n in protos)
for module in item, order, types:
    texts[base64.b64encode(module.DESCRIPTOR.serialized_pb).decode()] = protos[module.DESCRIPTOR.name]


def protobuf(name, message):
    want = json_format.MessageToDict(message, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
    add(name, "protobuf", ProtobufSerializer(type(message), registry, conf), message, compact(want))


def fill(message):
    for f in message.DESCRIPTOR.fields:
        if f.message_type:
            fill(getattr(message, f.name))
        elif f.is_repeated:
            getattr(message, f.name).append(f.name)
        elif f.enum_type:
            setattr(message, f.name, f.enum_type.values[-1].number)
        else:
            setattr(message, f.name, {f.TYPE_STRING: f.name, f.TYPE_FLOAT: 0.5, f.TYPE_DOUBLE: 1.5}.get(f.type, f.number))
    return message


o = order.Order(order_id=-2**63, max=2**64 - 1, empty="", items=[item.Item(sku="a")], counts={"a": -1},
                states=[1, 0], raw=b"\xff", weights=[0.5, 2.25])
o.at.FromSeconds(1700000000)
o.extra.Pack(item.Item(sku="b"))
protobuf("protobuf-types", o)
protobuf("protobuf-empty", order.Order())
protobuf("protobuf-indexes", order.Outer.Second(name="nested"))
protobuf("protobuf-common-types", fill(types.Common()))

schemas = []
for subject in sorted(registry.get_subjects()):
    s = registry.get_latest_version(subject)
    schemas.append({
        "subject": subject, "version": s.version, "id": s.schema_id, "schemaType": s.schema.schema_type,
        "schema": s.schema.schema_str, "text": texts.get(s.schema.schema_str, ""),
        "references": [{"name": r.name, "subject": r.subject, "version": r.version} for r in s.schema.references or []],
    })
with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "vectors.json"), "w") as f:
    json.dump({"schemas": schemas, "records": records}, f, indent=1, ensure_ascii=False)
    f.write("\n")
