// Confluent's serializers and deserializers; see schema_registry_test.go for the protocol. The argument is the directory
// in which the packages are installed.
const fs = require('fs');
const https = require('https');
const load = require('module').createRequire(process.argv[2] + '/');
const sr = load('@confluentinc/schemaregistry');
const pb = load('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = load('@bufbuild/protobuf/wkt');

const job = JSON.parse(fs.readFileSync(0, 'utf8'));
const registry = new sr.SchemaRegistryClient({
  baseURLs: [job.url],
  basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo: job.login },
  createAxiosDefaults: { httpsAgent: new https.Agent({ ca: fs.readFileSync(job.ca) }), proxy: false },
});
const files = pb.createFileRegistry(pb.fromBinary(FileDescriptorSetSchema, Buffer.from(job.descriptors, 'base64')));
const Order = files.getMessage('shop.Order');

async function serialize({ type, topic }) {
  if (type === 'PROTOBUF') {
    const serializer = new sr.ProtobufSerializer(registry, sr.SerdeType.VALUE, { autoRegisterSchemas: true });
    serializer.registry.add(Order);
    return serializer.serialize(topic, pb.fromJson(Order, job.order));
  }
  await registry.register(topic + '-value', job.schemas[type]);
  const Serializer = type === 'AVRO' ? sr.AvroSerializer : sr.JsonSerializer;
  return new Serializer(registry, sr.SerdeType.VALUE, { useLatestVersion: true, validate: true }).serialize(topic, job.order);
}

async function deserialize({ type, topic, data }) {
  const Deserializer = { AVRO: sr.AvroDeserializer, JSON: sr.JsonDeserializer, PROTOBUF: sr.ProtobufDeserializer }[type];
  const order = await new Deserializer(registry, sr.SerdeType.VALUE, { validate: true }).deserialize(topic, Buffer.from(data, 'base64'));
  return type === 'PROTOBUF' ? pb.toJson(Order, order) : order;
}

async function main() {
  for (const record of job.records) {
    if (record.data) {
      record.order = await deserialize(record);
    } else {
      record.data = (await serialize(record)).toString('base64');
    }
  }
  console.log(JSON.stringify(job.records));
}

main();
