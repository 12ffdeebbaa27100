package control

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file converts between the JSON of /produce and /records and the types of API.Produce and API.Records.

type produceRequest struct {
	wait
	newRecordJSON
}

type produceAllRequest struct {
	wait
	Records []newRecordJSON `json:"records"`
}

type newRecordJSON struct {
	Topic       string          `json:"topic"`
	Key         json.RawMessage `json:"key"`
	KeyBase64   *string         `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 *string         `json:"value_base64"`
	Headers     []headerJSON    `json:"headers"`
	Partition   *int32          `json:"partition"`
	Timestamp   *int64          `json:"timestamp"` // in Unix milliseconds
}

type headerJSON struct {
	Key         string  `json:"key"`
	Value       *string `json:"value"`
	ValueBase64 *string `json:"value_base64"`
}

type recordJSON struct {
	Topic         string       `json:"topic"`
	Partition     int32        `json:"partition"`
	Offset        int64        `json:"offset"`
	Timestamp     int64        `json:"timestamp"` // in Unix milliseconds
	Key           *string      `json:"key"`
	KeyBase64     *string      `json:"key_base64"`
	KeySchemaID   int          `json:"key_schema_id,omitempty"`
	Value         *string      `json:"value"`
	ValueBase64   *string      `json:"value_base64"`
	ValueSchemaID int          `json:"value_schema_id,omitempty"`
	Headers       []headerJSON `json:"headers"`
}

func (a *API) serveProduce(r *http.Request, body produceRequest) (any, error) {
	in, err := body.parse()
	if err != nil {
		return nil, err
	}
	record, err := a.Produce(r.Context(), in)
	return formatRecord(record), err
}

func (a *API) serveProduceAll(r *http.Request, body produceAllRequest) (_ any, err error) {
	in := make([]NewRecord, len(body.Records))
	for i := range in {
		if in[i], err = body.Records[i].parse(); err != nil {
			return nil, fmt.Errorf("record %d: %w", i, err)
		}
	}
	records, err := a.ProduceAll(r.Context(), in)
	return formatRecords(records), err
}

func (body *newRecordJSON) parse() (in NewRecord, err error) {
	in = NewRecord{Topic: body.Topic, Partition: body.Partition}
	if in.Key, err = parseData("key", body.Key, body.KeyBase64); err != nil {
		return in, err
	}
	if in.Value, err = parseData("value", body.Value, body.ValueBase64); err != nil {
		return in, err
	}
	for _, h := range body.Headers {
		header, err := h.parse()
		if err != nil {
			return in, fmt.Errorf("header %s: %w", h.Key, err)
		}
		in.Headers = append(in.Headers, header)
	}
	if body.Timestamp != nil {
		if *body.Timestamp < 0 {
			return in, fmt.Errorf("timestamp %d is negative", *body.Timestamp)
		}
		in.Timestamp = time.UnixMilli(*body.Timestamp)
	}
	return in, nil
}

// parseData converts the fields NAME and NAME_base64 to a key or a value of NewRecord.
func parseData(name string, value json.RawMessage, inBase64 *string) (any, error) {
	isNull := value == nil || string(value) == "null"
	var text string
	switch {
	case inBase64 != nil && !isNull:
		return nil, fmt.Errorf("want either %s or %[1]s_base64, not both", name)
	case inBase64 != nil:
		return parseBase64(name, *inBase64)
	case isNull:
		return nil, nil
	case json.Unmarshal(value, &text) == nil:
		return text, nil
	}
	return value, nil
}

func parseBase64(name, text string) ([]byte, error) {
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("%s_base64: %w", name, err)
	}
	return data, nil
}

func (h headerJSON) parse() (header kgo.RecordHeader, err error) {
	header.Key = h.Key
	switch {
	case h.Value != nil && h.ValueBase64 != nil:
		err = errors.New("want either value or value_base64, not both")
	case h.Value != nil:
		header.Value = append([]byte{}, *h.Value...)
	case h.ValueBase64 != nil:
		header.Value, err = parseBase64("value", *h.ValueBase64)
	}
	return header, err
}

type recordsRequest struct {
	wait
	Topic string `json:"topic"`
	Count int    `json:"count"`
}

func (a *API) serveRecords(r *http.Request, body recordsRequest) (any, error) {
	records, err := a.Records(r.Context(), body.Topic, body.Count)
	return formatRecords(records), err
}

func formatRecords(records []Record) map[string]any {
	formatted := make([]recordJSON, len(records))
	for i, record := range records {
		formatted[i] = formatRecord(record)
	}
	return map[string]any{"records": formatted}
}

func formatRecord(r Record) recordJSON {
	headers := make([]headerJSON, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = headerJSON{h.Key, newData(h.Value).Text, formatBase64(h.Value)}
	}
	return recordJSON{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Headers: headers,
		Key: r.Key.Text, KeyBase64: formatBase64(r.Key.Bytes), KeySchemaID: r.Key.SchemaID,
		Value: r.Value.Text, ValueBase64: formatBase64(r.Value.Bytes), ValueSchemaID: r.Value.SchemaID,
	}
}

func formatBase64(data []byte) *string {
	if data == nil {
		return nil
	}
	return new(base64.StdEncoding.EncodeToString(data))
}
