package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// keptSchemas holds the schemas that calls have compiled, until the registry changes.
type keptSchemas struct {
	mu      sync.Mutex
	current *compiledSchemas // nil if there are none
}

func (k *keptSchemas) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = nil
}

// compiledSchemas has what was read from one version of the registry. It is safe for concurrent use.
type compiledSchemas struct {
	version  registryVersion
	decoder  *schemaregistry.Decoder
	encoders sync.Map // subject to *subjectEncoders, which is nil if the subject does not exist
}

// A registryVersion is the end of the registry's log. The epoch tells apart the logs of leaders that end at the same offset.
type registryVersion struct {
	topic metadata.TopicID
	epoch int32
	end   int64
}

// subjectEncoders has an encoder for a subject's latest schema or, for Protobuf, one for each of its top-level messages.
type subjectEncoders struct {
	mu       sync.Mutex // an Encoder is not safe for concurrent use
	encoders []*schemaregistry.Encoder
}

// currentSchemas returns the kept schemas if the registry has not changed since, and otherwise new ones.
func (a *API) currentSchemas() *compiledSchemas {
	var version registryVersion
	t, err := a.lookupTopic(registry.Topic)
	if err == nil {
		version = registryVersion{topic: t.ID, epoch: int32(t.Partitions[0].LeaderEpoch)}
		version.end, err = a.findLogEnd(t, 0)
	}
	a.schemas.mu.Lock()
	defer a.schemas.mu.Unlock()
	if kept := a.schemas.current; err == nil && kept != nil && kept.version == version {
		return kept
	}
	connect := func(ctx context.Context) (client.Client, func(), error) {
		adm, err := a.connect(ctx)
		return adm, func() { adm.Close() }, err
	}
	compiled := &compiledSchemas{version: version, decoder: schemaregistry.NewDecoder(schemaregistry.ForConnector(connect))}
	if err == nil {
		a.schemas.current = compiled
	}
	return compiled
}

// encode converts a key or a value as NewRecord describes.
func (a *API) encode(ctx context.Context, subject string, data any) ([]byte, error) {
	if stored, isBytes := data.([]byte); isBytes || data == nil {
		return stored, nil
	}
	asJSON, err := marshalJSON(data)
	if err != nil {
		return nil, err
	}
	encoders, err := a.findEncoders(ctx, subject)
	text, isText := data.(string)
	switch {
	case err != nil:
		return nil, err
	case encoders == nil && isText:
		return append([]byte{}, text...), nil
	case encoders == nil:
		if a.hasTopic(registry.Topic) { // the test uses schemas, so plain JSON may be a surprise
			a.opt.Logger.Info("data is stored as plain JSON, because its subject does not exist", "subject", subject)
		}
		return asJSON, nil
	}
	encoded, err := encoders.encode(asJSON)
	if err != nil && isText && json.Valid([]byte(text)) { // the schema is not that of a string, so the string holds the JSON to encode
		encoded, err = encoders.encode([]byte(text))
	}
	if err != nil {
		return nil, fmt.Errorf("the data does not match the latest schema of the subject %s: "+
			"%w. To store the data without a schema, pass it as bytes", subject, err)
	}
	return encoded, nil
}

// encode uses the first encoder that accepts the text.
func (s *subjectEncoders) encode(text []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var reasons []string
	for _, encoder := range s.encoders {
		encoded, err := encoder.Encode(text)
		if err == nil {
			return encoded, nil
		}
		reasons = append(reasons, err.Error())
	}
	return nil, errors.New(strings.Join(reasons, "; "))
}

// marshalJSON is like json.Marshal, but leaves the characters <, > and & unescaped.
func marshalJSON(value any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}

// findEncoders returns nil if the subject does not exist.
func (a *API) findEncoders(ctx context.Context, subject string) (found *subjectEncoders, err error) {
	if !a.hasTopic(registry.Topic) {
		return nil, nil
	}
	schemas := a.currentSchemas()
	if kept, isKept := schemas.encoders.Load(subject); isKept {
		return kept.(*subjectEncoders), nil
	}
	connectErr := a.withClient(ctx, &a.reader, func(adm client.Client) bool {
		found, err = loadEncoders(ctx, schemaregistry.ForCluster(adm), subject)
		return err == nil
	})
	if err := cmp.Or(connectErr, err); err != nil {
		return nil, err
	}
	schemas.encoders.Store(subject, found)
	return found, nil
}

func loadEncoders(ctx context.Context, schemas *schemaregistry.Client, subject string) (*subjectEncoders, error) {
	if exists, err := schemas.HasSubject(ctx, subject); !exists || err != nil {
		return nil, err
	}
	selector := schemaregistry.Selector{Subject: subject, Version: schemaregistry.Latest}
	first, err := schemas.NewEncoder(ctx, selector)
	if err != nil {
		return nil, err
	}
	encoders := []*schemaregistry.Encoder{first}
	for i := 1; i < len(first.Messages); i++ {
		selector.Message = first.Messages[i]
		next, err := schemas.NewEncoder(ctx, selector)
		if err != nil {
			return nil, err
		}
		encoders = append(encoders, next)
	}
	return &subjectEncoders{encoders: encoders}, nil
}

// decodeRecords fails only if the registry is unavailable. Data that does not match its schema stays undecoded, because tests
// produce such data on purpose.
func (a *API) decodeRecords(ctx context.Context, stored []*kgo.Record) ([]Record, error) {
	schemas := a.currentSchemas()
	hasSchemas := a.hasTopic(registry.Topic)
	records := make([]Record, len(stored))
	for i, r := range stored {
		records[i] = Record{r.Topic, r.Partition, r.Offset, r.Timestamp, newData(r.Key), newData(r.Value), r.Headers}
		for _, data := range []*Data{&records[i].Key, &records[i].Value} {
			if !hasSchemas || !schemaregistry.HasHeader(data.Bytes) {
				continue
			}
			decoded, err := schemas.decoder.Decode(ctx, data.Bytes)
			switch {
			case err == nil:
				data.Text, data.SchemaID = new(string(decoded.JSON)), decoded.SchemaID
			case errors.Is(err, schemaregistry.ErrNotEncoded):
			case errors.Is(err, schemaregistry.ErrUnavailable) || ctx.Err() != nil:
				a.schemas.forget() // The decoder would report the outage for some time after its end.
				return nil, fmt.Errorf("decoding %s at offset %d: %w", client.PartitionName(r.Topic, r.Partition), r.Offset, err)
			default:
				a.opt.Logger.Info("record does not match its schema, so it is returned undecoded",
					"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "error", err)
			}
		}
	}
	return records, nil
}
