// Schema-registry evolves an Avro schema. It writes a record with each of two versions, reads both with the newer one,
// and shows that the registry rejects a version that could not read them.
//
//	schema-registry [ADDRESS REGISTRY_URL]
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

const topic, subject = "payments", "payments-value"

const (
	first = `{"type": "record", "name": "Payment", "fields": [{"name": "cents", "type": "long"}]}`
	// The default is what a consumer gets for the records of the first version.
	second = `{"type": "record", "name": "Payment", "fields": [{"name": "cents", "type": "long"},
		{"name": "currency", "type": "string", "default": "USD"}]}`
	withoutDefault = `{"type": "record", "name": "Payment", "fields": [{"name": "cents", "type": "long"},
		{"name": "payer", "type": "string"}]}`
)

type payment struct {
	Cents    int64  `avro:"cents"`
	Currency string `avro:"currency"`
}

// header is Confluent's wire format: a zero byte and the schema's ID precede the payload.
var header sr.ConfluentHeader

func main() {
	addr, url := "127.0.0.1:9092", "http://127.0.0.1:8081"
	if len(os.Args) > 2 {
		addr, url = os.Args[1], os.Args[2]
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx, addr, url, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "schema-registry:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, addr, url string, out io.Writer) error {
	registry, err := sr.NewClient(sr.URLs(url))
	if err != nil {
		return err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, -1, nil, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	if err := produce(ctx, cl, registry, first, payment{Cents: 250}); err != nil {
		return err
	}
	if err := produce(ctx, cl, registry, second, payment{Cents: 990, Currency: "EUR"}); err != nil {
		return err
	}

	cl.AddConsumeTopics(topic)
	for range 2 {
		fetches := cl.PollRecords(ctx, 1)
		if err := fetches.Err(); err != nil {
			return err
		}
		p, err := decode(ctx, registry, fetches.Records()[0].Value)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "read %d cents in %s\n", p.Cents, p.Currency)
	}

	_, err = registry.CreateSchema(ctx, subject, sr.Schema{Schema: withoutDefault})
	if rejection, ok := errors.AsType[*sr.ResponseError](err); ok && rejection.StatusCode == http.StatusConflict {
		fmt.Fprintln(out, "rejected a new field without a default")
		return nil
	}
	return err
}

// produce registers a schema, and sends a payment that is encoded with it.
func produce(ctx context.Context, cl *kgo.Client, registry *sr.Client, schema string, p payment) error {
	registered, err := registry.CreateSchema(ctx, subject, sr.Schema{Schema: schema})
	if err != nil {
		return err
	}
	value, err := header.AppendEncode(nil, registered.ID, nil)
	if err != nil {
		return err
	}
	if value, err = avro.MustParse(schema).AppendEncode(value, p); err != nil {
		return err
	}
	return cl.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr()
}

// decode reads a value of any version as the second. A real consumer would cache the resolved schema of each ID.
func decode(ctx context.Context, registry *sr.Client, value []byte) (p payment, err error) {
	id, payload, err := header.DecodeID(value)
	if err != nil {
		return p, err
	}
	registered, err := registry.SchemaByID(ctx, id)
	if err != nil {
		return p, err
	}
	writer, err := avro.Parse(registered.Schema)
	if err != nil {
		return p, err
	}
	resolved, err := avro.Resolve(writer, avro.MustParse(second))
	if err != nil {
		return p, err
	}
	_, err = resolved.Decode(payload, &p)
	return p, err
}
