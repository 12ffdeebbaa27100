package broker_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/script"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/authz"
)

// TestScripts runs the scripts in testdata. A script is a list of requests and expected responses, run against its
// own broker:
//
//	Metadata v9
//	{"Topics": [{"Name": "a"}]}
//	----
//	{...}
//
// Requests and responses are the message's fields as JSON, omitting fields that have Kafka's default. IDs, ports and
// times, which vary between runs, are replaced by names. A record batch is written batch(v1, k2=v2, ...), with
// optional flags first: batch(zstd, ts=1000, pid=7:0:3, v1). "Metadata v9 as x" is sent with client ID x.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		t.Parallel()
		runScript(t, file, func(t *testing.T, opts ...jockotest.Option) server {
			return jockotest.Start(t, opts...)
		})
	})
}

// server is what a script runs against.
type server interface {
	Addr() string
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
	Restart()
}

// connect opens a connection to a broker and, unless user is empty, authenticates it.
func connect(b server, user string) (authz.Conn, error) {
	raw, err := b.Dial(context.Background(), "tcp", b.Addr())
	if err != nil {
		return authz.Conn{}, err
	}
	return authz.Login(raw, user)
}

// asynchronous matches the commands that leave background work, as they do in Kafka: coordinators load their partitions,
// a transaction completes after its response, and replicas apply a metadata change after it becomes visible.
var asynchronous = regexp.MustCompile(`^(restart|FindCoordinator|InitProducerId|EndTxn|UnregisterBroker)\b`)

// runScript runs a script in virtual time. It waits for background work only after an asynchronous command, so the
// effects of any other must be visible when its response arrives.
func runScript(t *testing.T, file *script.Script, start func(*testing.T, ...jockotest.Option) server) {
	synctest.Test(t, func(t *testing.T) {
		s := &scriptState{t: t, start: start, names: make(map[string]string)}
		defer s.disconnect()
		file.Run(t, func(b script.Block) string {
			output := s.run(strings.Join(b.Lines, "\n"))
			if asynchronous.MatchString(b.Lines[0]) {
				synctest.Wait()
			}
			return output
		})
	})
}

// scriptState is the state of one script: its connection and the names of values that vary between runs.
type scriptState struct {
	t      *testing.T
	start  func(*testing.T, ...jockotest.Option) server
	opts   []jockotest.Option // broker options, collected until it starts
	broker server
	conn   net.Conn
	client string            // client ID of the next request
	names  map[string]string // value -> name
}

func (s *scriptState) disconnect() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

var requestLine = regexp.MustCompile(`^(\w+) v(\d+)(?: as (\w+))?$`)

// run sends one request and prints the response.
func (s *scriptState) run(input string) string {
	first, body, _ := strings.Cut(input, "\n")
	if s.configure(input) {
		return ""
	}
	if s.broker == nil {
		s.broker = s.start(s.t, s.opts...)
	}
	if first == "restart" {
		s.disconnect()
		s.broker.Restart()
		return "ok"
	}
	secured, _ := s.broker.(*authorizingBroker)
	if args, ok := strings.CutPrefix(first, "deny "); ok {
		secured.deny(strings.Fields(args))
		return "ok"
	}
	m := requestLine.FindStringSubmatch(first)
	if m == nil {
		return "error: not a request: " + first
	}
	key, ok := keyByName(m[1])
	version, err := strconv.ParseInt(m[2], 10, 16)
	if !ok || err != nil {
		return "error: no API " + first
	}
	req := key.NewRequest()
	req.Default()
	if err := json.Unmarshal([]byte(s.expand(body)), req); err != nil {
		return "error: " + err.Error()
	}
	s.client = m[3]
	resp, err := s.send(key, int16(version), req)
	if err != nil {
		s.disconnect()
		return err.Error()
	}
	s.nameVariables(reflect.ValueOf(resp))
	text := render(reflect.ValueOf(resp).Elem(), reflect.ValueOf(defaultOf(resp)).Elem())
	if secured != nil && strings.Contains(text, "AUTHORIZATION_FAILED") {
		secured.rejected[key] = true
	}
	for value, name := range s.names {
		text = strings.ReplaceAll(text, value, name)
	}
	return text
}

// configure handles "config KEY=VALUE" lines, which precede the first request. It reports whether input consists of
// such lines.
func (s *scriptState) configure(input string) bool {
	if !strings.HasPrefix(input, "config ") {
		return false
	}
	for line := range strings.SplitSeq(input, "\n") {
		key, value, ok := strings.Cut(strings.TrimPrefix(line, "config "), "=")
		if !ok || s.broker != nil {
			s.t.Fatalf("invalid config line, or broker already started: %s", line)
		}
		s.opts = append(s.opts, jockotest.Config(key, value))
	}
	return true
}

func keyByName(name string) (protocol.Key, bool) {
	for _, k := range protocol.Keys() {
		if k.String() == name {
			return k, true
		}
	}
	return 0, false
}

func defaultOf(m protocol.Message) protocol.Message {
	d := reflect.New(reflect.TypeOf(m).Elem()).Interface().(protocol.Message)
	d.Default()
	return d
}

// send sends a request and reads its response. Produce with acks=0 has none.
func (s *scriptState) send(key protocol.Key, version int16,
	req protocol.Message,
) (protocol.Message, error) {
	if s.conn == nil {
		user := ""
		if _, secured := s.broker.(*authorizingBroker); secured {
			user = "alice"
		}
		conn, err := connect(s.broker, user)
		if err != nil {
			return nil, err
		}
		s.conn = conn
		if err := conn.SetDeadline(time.Time{}); err != nil {
			return nil, err
		}
	}
	client := cmp.Or(s.client, "script")
	e := protocol.NewEncoder()
	at := e.Reserve(4)
	h := protocol.RequestHeader{Key: key, Version: version, CorrelationID: 7, ClientID: &client}
	h.Encode(e)
	req.Encode(e, min(max(version, key.MinVersion()), key.MaxVersion()))
	e.PatchInt32(at, int32(e.Size()-4))
	if _, err := s.conn.Write(e.Bytes()); err != nil {
		return nil, err
	}
	if p, ok := req.(*protocol.ProduceRequest); ok && p.Acks == 0 {
		return &protocol.ProduceResponse{}, nil
	}
	return s.receive(key, version)
}

func (s *scriptState) receive(key protocol.Key, version int16) (protocol.Message, error) {
	if err := s.conn.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(s.conn, size[:]); err != nil {
		return nil, fmt.Errorf("connection closed")
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(s.conn, frame); err != nil {
		return nil, err
	}
	if key == protocol.ApiVersions && version > key.MaxVersion() {
		version = 0
	}
	d := protocol.NewDecoder(frame)
	id, err := protocol.DecodeResponseHeader(d, key, version)
	if err != nil || id != 7 {
		return nil, fmt.Errorf("response header: id %d, %v", id, err)
	}
	resp := key.NewResponse()
	resp.Default()
	if err := resp.Decode(d, version); err != nil {
		return nil, err
	}
	return resp, d.Finish()
}

var (
	batchCall = regexp.MustCompile(`"batch\(([^)]*)\)"`)
	idCall    = regexp.MustCompile(`"<([^>]+)>"`)
)

// expand replaces batch(...) with bytes and names with their IDs.
func (s *scriptState) expand(body string) string {
	if body == "" {
		return "{}"
	}
	body = batchCall.ReplaceAllStringFunc(body, func(call string) string {
		return strconv.Quote(base64.StdEncoding.EncodeToString(
			makeBatch(batchCall.FindStringSubmatch(call)[1])))
	})
	return idCall.ReplaceAllStringFunc(body, func(quoted string) string {
		name := quoted[2 : len(quoted)-2]
		for value, n := range s.names {
			id, err := protocol.ParseUUID(value)
			if n == name && err == nil {
				list, _ := json.Marshal([16]byte(id))
				return string(list)
			}
			if n == name {
				return value
			}
		}
		return quoted
	})
}

// makeBatch returns the bytes for batch(args).
func makeBatch(args string) []byte {
	codec, ts := record.None, int64(1_000)
	pid, epoch, seq, txn := record.ProducerID(-1), record.ProducerEpoch(-1), int32(-1), false
	var records [][2]*string
	for _, a := range strings.Split(args, ",") {
		a = strings.TrimSpace(a)
		name, value, pair := strings.Cut(a, "=")
		if c, err := record.ParseCodec(a); err == nil {
			codec = c
			continue
		}
		switch {
		case name == "ts":
			ts, _ = strconv.ParseInt(value, 10, 64)
		case name == "pid":
			fmt.Sscanf(value, "%d:%d:%d", &pid, &epoch, &seq)
		case a == "txn":
			txn = true
		case pair:
			records = append(records, [2]*string{&name, &value})
		case a != "":
			records = append(records, [2]*string{nil, &a})
		}
	}
	b := record.NewBuilder(codec, 0)
	b.SetProducer(pid, epoch, seq, txn)
	for _, r := range records {
		b.Append(ts, bytesOf(r[0]), bytesOf(r[1]))
	}
	return b.Build()
}

func bytesOf(s *string) []byte {
	if s == nil {
		return nil
	}
	return []byte(*s)
}

// nameVariables assigns names to the values of a response that vary between runs.
func (s *scriptState) nameVariables(v reflect.Value) {
	switch m := v.Interface().(type) {
	case *protocol.CreateTopicsResponse:
		for _, t := range m.Topics {
			s.name(t.TopicId, t.Name)
		}
	case *protocol.MetadataResponse:
		for _, t := range m.Topics {
			if t.Name != nil {
				s.name(t.TopicId, *t.Name)
			}
		}
		if m.ClusterId != nil {
			s.names[*m.ClusterId] = "<cluster>"
		}
		for _, b := range m.Brokers {
			s.names[fmt.Sprint(b.Port)] = "<port>"
		}
	case *protocol.DeleteTopicsResponse:
		for _, t := range m.Responses {
			if t.Name != nil && t.ErrorCode == 0 {
				s.name(t.TopicId, *t.Name)
			}
		}
	case *protocol.DescribeTopicPartitionsResponse:
		for _, t := range m.Topics {
			s.name(t.TopicId, *t.Name)
		}
	case *protocol.DescribeClusterResponse:
		if m.ClusterId != "" {
			s.names[m.ClusterId] = "<cluster>"
		}
		for _, b := range m.Brokers {
			s.names[fmt.Sprint(b.Port)] = "<port>"
		}
	case *protocol.FindCoordinatorResponse:
		for _, c := range m.Coordinators {
			if c.Port > 0 {
				s.names[fmt.Sprint(c.Port)] = "<port>"
			}
		}
	case *protocol.DescribeTransactionsResponse:
		for _, t := range m.TransactionStates {
			if t.TransactionStartTimeMs > 0 {
				s.names[fmt.Sprint(t.TransactionStartTimeMs)] = "<ms>"
			}
		}
	case *protocol.FetchResponse:
		if m.SessionId != 0 {
			s.names[fmt.Sprint(m.SessionId)] = "session"
		}
	}
}

func (s *scriptState) name(id protocol.UUID, topic string) {
	if id != (protocol.UUID{}) {
		s.names[id.String()] = "id of " + topic
	}
}

// render formats a message, omitting fields that have their default.
func render(v, def reflect.Value) string {
	var b bytes.Buffer
	renderStruct(&b, v, def, "")
	return b.String()
}

func renderStruct(b *bytes.Buffer, v, def reflect.Value, indent string) {
	b.WriteString("{")
	first := true
	for i := range v.NumField() {
		f, d := v.Field(i), def.Field(i)
		if reflect.DeepEqual(f.Interface(), d.Interface()) || f.Kind() == reflect.Slice &&
			f.Len() == 0 {
			continue
		}
		if !first {
			b.WriteString(" ")
		}
		first = false
		b.WriteString(v.Type().Field(i).Name + ":")
		renderValue(b, v.Type().Field(i).Name, f, indent+"  ")
	}
	b.WriteString("}")
}

func renderValue(b *bytes.Buffer, name string, f reflect.Value, indent string) {
	switch x := f.Interface().(type) {
	case protocol.UUID:
		b.WriteString("<" + x.String() + ">")
		return
	case protocol.Records:
		renderRecords(b, x)
		return
	case *string:
		if x == nil {
			b.WriteString("null")
			return
		}
		b.WriteString(strconv.Quote(*x))
		return
	}
	switch f.Kind() {
	case reflect.Int16:
		if name == "ErrorCode" {
			b.WriteString(protocol.Error(f.Int()).Name())
			return
		}
		fmt.Fprint(b, f.Interface())
	case reflect.String:
		b.WriteString(strconv.Quote(f.String()))
	case reflect.Pointer:
		renderValue(b, name, f.Elem(), indent)
	case reflect.Struct:
		def := reflect.New(f.Type())
		def.Interface().(interface{ Default() }).Default()
		renderStruct(b, f, def.Elem(), indent)
	case reflect.Slice:
		renderList(b, name, f, indent)
	default:
		fmt.Fprint(b, f.Interface())
	}
}

func renderList(b *bytes.Buffer, name string, f reflect.Value, indent string) {
	structs := f.Type().Elem().Kind() == reflect.Struct
	b.WriteString("[")
	for i := range f.Len() {
		switch {
		case structs:
			b.WriteString("\n" + indent)
		case i > 0:
			b.WriteString(" ")
		}
		renderValue(b, name, f.Index(i), indent)
	}
	b.WriteString("]")
}

// renderRecords prints batches as offset, codec and records.
func renderRecords(b *bytes.Buffer, ranges protocol.Records) {
	var all []byte
	for _, r := range ranges {
		all = append(all, r.Bytes...)
	}
	b.WriteString("[")
	for len(all) > 0 {
		batch, rest, err := record.Next(all)
		if err != nil {
			fmt.Fprintf(b, "%v", err)
			break
		}
		all = rest
		fmt.Fprintf(b, "(%d-%d epoch %d %v:", batch.BaseOffset(), batch.LastOffset(),
			batch.LeaderEpoch(), batch.Codec())
		if err := batch.CheckCRC(); err != nil {
			fmt.Fprintf(b, " %v", err)
		}
		if m, ok, err := record.ReadMarker(batch); ok && err == nil {
			fmt.Fprintf(b, " marker %d of producer %d epoch %d)", m.Type, m.ProducerID,
				m.ProducerEpoch)
			continue
		}
		rd := record.Read(batch, record.NoLimits)
		for rd.Next() {
			r := rd.Record()
			fmt.Fprintf(b, " %s=%s@%d", r.Key, r.Value, r.Timestamp)
		}
		rd.Close()
		b.WriteString(")")
	}
	b.WriteString("]")
}
