package interop

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bufbuild/protocompile"
	confluent "github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/travisjeffery/jocko/jockotest"
)

// A serdeJob is the input of a client. It serializes Order for each record without data, deserializes the data of each
// other record into its order, and prints the records as JSON.
type serdeJob struct {
	URL         string               `json:"url"`
	CA          string               `json:"ca"`    // a PEM file
	Login       string               `json:"login"` // user:password
	Schemas     map[string]sr.Schema `json:"schemas"`
	Descriptors []byte               `json:"descriptors"` // a FileDescriptorSet, in place of generated code
	Order       shopOrder            `json:"order"`
	Records     []serdeRecord        `json:"records"`

	message protoreflect.MessageDescriptor
}

type serdeRecord struct {
	Type  string    `json:"type"`
	Topic string    `json:"topic"`
	Data  []byte    `json:"data,omitempty"`
	Order shopOrder `json:"order"`
}

type shopOrder struct {
	Item  string `json:"item" avro:"item"`
	Price struct {
		Cents int32 `json:"cents" avro:"cents"`
	} `json:"price" avro:"price"`
}

// In each format, an order refers to another schema.
var (
	moneySchemas = map[string]sr.Schema{
		"money.avsc":       {Schema: `{"type":"record","name":"Money","namespace":"shop","fields":[{"name":"cents","type":"int"}]}`},
		"money.json":       {Type: sr.TypeJSON, Schema: `{"type":"object","properties":{"cents":{"type":"integer"}}}`},
		"shop/money.proto": {Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; package shop; message Money { int32 cents = 1; }`},
	}
	orderSchemas = map[string]sr.Schema{
		"AVRO": {
			Schema: `{"type":"record","name":"Order","namespace":"shop",
				"fields":[{"name":"item","type":"string"},{"name":"price","type":"shop.Money"}]}`,
			References: []sr.SchemaReference{{Name: "shop.Money", Subject: "money.avsc", Version: 1}},
		},
		"JSON": {
			Type: sr.TypeJSON, Schema: `{"title":"Order","type":"object","properties":{"item":{"type":"string"},"price":{"$ref":"money.json"}}}`,
			References: []sr.SchemaReference{{Name: "money.json", Subject: "money.json", Version: 1}},
		},
		"PROTOBUF": {
			Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; package shop;
				import "shop/money.proto"; import "google/protobuf/timestamp.proto";
				message Cart { repeated Order orders = 1; }
				message Order {
					enum State { OPEN = 0; PAID = 1; }
					string item = 1; Money price = 2; optional google.protobuf.Timestamp at = 3; map<string, State> parts = 4;
					oneof payment { string card = 5; string account = 6; }
				}`,
			References: []sr.SchemaReference{{Name: "shop/money.proto", Subject: "shop/money.proto", Version: 1}},
		},
	}
)

// Every client reads what every client wrote, in every format. A writer and a reader have only the ACLs of a producer
// and a consumer, and use different nodes.
func TestSchemaRegistrySerializers(t *testing.T) {
	t.Parallel()
	clients := map[string]func(*testing.T, serdeJob) []serdeRecord{
		"go": runConfluentSerdes, "franz": runFranzSerdes,
		"python": func(t *testing.T, job serdeJob) []serdeRecord {
			return runSerdeProcess(t, exec.Command(python(t), "python/serializers.py"), job)
		},
		"node": func(t *testing.T, job serdeJob) []serdeRecord {
			return runSerdeProcess(t, exec.Command("node", "js/registry/serializers.js", installNPM(t, "js/registry", "serializers")), job)
		},
	}
	c := jockotest.StartCluster(t, 3, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Authorizer("User:admin"),
		jockotest.User("admin", "pw"), jockotest.User("writer", "pw"), jockotest.User("reader", "pw"))
	connect := func(user string, opts ...kgo.Opt) *kgo.Client {
		cl := must(kgo.NewClient(append(opts, kgo.SeedBrokers(c.Addrs()...), kgo.DialTLSConfig(c.TLSConfig()),
			kgo.SASL(scram.Auth{User: user, Pass: "pw"}.AsSha256Mechanism()))...))(t)
		t.Cleanup(cl.Close)
		return cl
	}
	admin := kadm.NewClient(connect("admin"))
	prefixed := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed) }
	must(admin.CreateACLs(t.Context(), prefixed().Allow("User:writer").Topics("orders-", "money.", "shop/").Operations(kadm.OpWrite)))(t)
	must(admin.CreateACLs(t.Context(), prefixed().Allow("User:reader").Topics("orders-").Operations(kadm.OpRead)))(t)

	job := newSerdeJob(t, c)
	var topics []string
	writer := connect("writer")
	for name, run := range clients {
		job.Records = nil
		for kind := range orderSchemas {
			topic := "orders-" + name + "-" + kind
			c.Brokers[0].CreateTopic(topic, 1)
			topics = append(topics, topic)
			job.Records = append(job.Records, serdeRecord{Type: kind, Topic: topic})
		}
		job.URL = c.Brokers[len(topics)/3%3].SchemaRegistryURL()
		job.Login = "writer:pw"
		for _, r := range run(t, job) {
			must(writer.ProduceSync(t.Context(), &kgo.Record{Topic: r.Topic, Value: r.Data}).First())(t)
		}
	}

	job.Records = nil
	reader := connect("reader", kgo.ConsumeTopics(topics...))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(job.Records) < len(topics) {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			job.Records = append(job.Records, serdeRecord{Type: strings.Split(r.Topic, "-")[2], Topic: r.Topic, Data: r.Value})
		})
	}
	job.Login = "reader:pw"
	for name, run := range clients {
		for _, b := range c.Brokers {
			job.URL = b.SchemaRegistryURL()
			records := run(t, job)
			if len(records) != len(topics) || slices.ContainsFunc(records, func(r serdeRecord) bool { return r.Order != job.Order }) {
				t.Errorf("%s read %+v, want %+v from each topic", name, records, job.Order)
			}
		}
	}
}

// must returns a function that fails a test if err is not nil, and otherwise returns value.
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// newSerdeJob registers the referenced schemas, and returns a job without records.
func newSerdeJob(t *testing.T, c *jockotest.Cluster) serdeJob {
	job := serdeJob{URL: c.SchemaRegistryURL(), CA: filepath.Join(t.TempDir(), "ca.pem"), Login: "admin:pw", Schemas: orderSchemas}
	job.Order.Item = "tea"
	job.Order.Price.Cents = 350
	if err := os.WriteFile(job.CA, c.Brokers[0].CACertificate(), 0o600); err != nil {
		t.Fatal(err)
	}
	for subject, schema := range moneySchemas {
		must(job.newFranzClient(t).CreateSchema(t.Context(), subject, schema))(t)
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{
		Accessor: protocompile.SourceAccessorFromMap(map[string]string{
			"shop/money.proto": moneySchemas["shop/money.proto"].Schema, "shop/order.proto": orderSchemas["PROTOBUF"].Schema,
		}),
	})}
	files := must(compiler.Compile(t.Context(), "google/protobuf/timestamp.proto", "shop/money.proto", "shop/order.proto"))(t)
	var set descriptorpb.FileDescriptorSet
	for _, f := range files {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
	}
	job.Descriptors = must(proto.Marshal(&set))(t)
	job.message = files[2].Messages().ByName("Order")
	return job
}

func runSerdeProcess(t *testing.T, cmd *exec.Cmd, job serdeJob) (records []serdeRecord) {
	if err := json.Unmarshal([]byte(output(t, cmd, string(must(json.Marshal(job))(t)))), &records); err != nil {
		t.Fatal(err)
	}
	return records
}

func (job *serdeJob) newProtobufOrder(t *testing.T) proto.Message {
	message := dynamicpb.NewMessage(job.message)
	if err := protojson.Unmarshal(must(json.Marshal(job.Order))(t), message); err != nil {
		t.Fatal(err)
	}
	return message
}

func (r *serdeRecord) setProtobufOrder(message proto.Message) error {
	return json.Unmarshal([]byte(protojson.Format(message)), &r.Order)
}

func runConfluentSerdes(t *testing.T, job serdeJob) []serdeRecord {
	user, password, _ := strings.Cut(job.Login, ":")
	config := confluent.NewConfigWithBasicAuthentication(job.URL, user, password)
	config.SslCaLocation = job.CA
	registry := must(confluent.NewClient(config))(t)
	defer registry.Close()
	records := slices.Clone(job.Records)
	for i := range records {
		r := &records[i]
		var err error
		if r.Data == nil {
			r.Data, err = serializeWithConfluent(t, &job, registry, r)
		} else {
			err = deserializeWithConfluent(t, &job, registry, r)
		}
		if err != nil {
			t.Fatalf("%s: %v", r.Topic, err)
		}
	}
	return records
}

func serializeWithConfluent(t *testing.T, job *serdeJob, registry confluent.Client, r *serdeRecord) ([]byte, error) {
	if r.Type == "PROTOBUF" {
		return must(protobuf.NewSerializer(registry, serde.ValueSerde, protobuf.NewSerializerConfig()))(t).
			Serialize(r.Topic, job.newProtobufOrder(t))
	}
	schema := job.Schemas[r.Type]
	info := confluent.SchemaInfo{Schema: schema.Schema, SchemaType: r.Type, References: []confluent.Reference{confluent.Reference(schema.References[0])}}
	must(registry.Register(r.Topic+"-value", info, false))(t)
	latest := *serde.NewSerializerConfig()
	latest.AutoRegisterSchemas = false
	latest.UseLatestVersion = true
	if r.Type == "AVRO" {
		return must(avrov2.NewSerializer(registry, serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: latest}))(t).
			Serialize(r.Topic, &job.Order)
	}
	config := &jsonschema.SerializerConfig{SerializerConfig: latest, EnableValidation: true}
	return must(jsonschema.NewSerializer(registry, serde.ValueSerde, config))(t).Serialize(r.Topic, &job.Order)
}

func deserializeWithConfluent(t *testing.T, job *serdeJob, registry confluent.Client, r *serdeRecord) error {
	switch r.Type {
	case "AVRO":
		return must(avrov2.NewDeserializer(registry, serde.ValueSerde, avrov2.NewDeserializerConfig()))(t).
			DeserializeInto(r.Topic, r.Data, &r.Order)
	case "JSON":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		return must(jsonschema.NewDeserializer(registry, serde.ValueSerde, config))(t).DeserializeInto(r.Topic, r.Data, &r.Order)
	}
	d := must(protobuf.NewDeserializer(registry, serde.ValueSerde, protobuf.NewDeserializerConfig()))(t)
	if err := d.ProtoRegistry.RegisterMessage(dynamicpb.NewMessageType(job.message)); err != nil {
		return err
	}
	message, err := d.Deserialize(r.Topic, r.Data)
	if err != nil {
		return err
	}
	return r.setProtobufOrder(message.(proto.Message))
}

func (job *serdeJob) newFranzClient(t *testing.T) *sr.Client {
	user, password, _ := strings.Cut(job.Login, ":")
	tlsConfig := &tls.Config{RootCAs: x509.NewCertPool()}
	tlsConfig.RootCAs.AppendCertsFromPEM(must(os.ReadFile(job.CA))(t))
	return must(sr.NewClient(sr.URLs(job.URL), sr.BasicAuth(user, password), sr.DialTLSConfig(tlsConfig)))(t)
}

// runFranzSerdes uses package sr, which leaves the encoding to its caller.
func runFranzSerdes(t *testing.T, job serdeJob) []serdeRecord {
	registry := job.newFranzClient(t)
	records := slices.Clone(job.Records)
	for i := range records {
		r := &records[i]
		var id int
		if r.Data == nil {
			id = must(registry.CreateSchema(t.Context(), r.Topic+"-value", job.Schemas[r.Type]))(t).ID
		} else {
			id, _, _ = new(sr.ConfluentHeader).DecodeID(r.Data) // an invalid header gives an unknown ID
		}
		s := newFranzSerde(t, &job, id, must(registry.SchemaByID(sr.WithParams(t.Context(), sr.Format("resolved")), id))(t))
		if r.Data == nil {
			r.Data = must(s.Encode(&job.Order))(t)
		} else if err := s.Decode(r.Data, &r.Order); err != nil {
			t.Fatalf("%s: %v", r.Topic, err)
		}
	}
	return records
}

func newFranzSerde(t *testing.T, job *serdeJob, id int, schema sr.Schema) *sr.Serde {
	opts := []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal)}
	switch schema.Type {
	case sr.TypeAvro:
		parsed := must(avro.Parse(schema.Schema))(t)
		opts = []sr.EncodingOpt{
			sr.EncodeFn(func(v any) ([]byte, error) { return parsed.Encode(v) }),
			sr.DecodeFn(func(data []byte, v any) error {
				_, err := parsed.Decode(data, v)
				return err
			}),
		}
	case sr.TypeProtobuf:
		opts = []sr.EncodingOpt{
			sr.Index(job.message.Index()),
			sr.EncodeFn(func(any) ([]byte, error) { return proto.Marshal(job.newProtobufOrder(t)) }),
			sr.DecodeFn(func(data []byte, v any) error {
				message := dynamicpb.NewMessage(job.message)
				return cmp.Or(proto.Unmarshal(data, message), json.Unmarshal([]byte(protojson.Format(message)), v))
			}),
		}
	}
	s := sr.NewSerde()
	s.Register(id, new(shopOrder), opts...)
	return s
}
