package controller

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/script"
)

// TestScripts runs the scripts in testdata, each on an image of its own:
//
//	brokers 1 2 3-fenced
//
//	CreateTopics
//	{"Topics": [{"Name": "a", "NumPartitions": 1, "ReplicationFactor": 1}]}
//	----
//	+ TopicRecord{...}
//	CreateTopicsResponse{...}
//
// A command is a request by the name of its API, with the fields of its message as JSON, or a
// record, which is applied. What follows is the records that were decided, which the next command
// sees, and the response. Fields of value zero are left out; ids are counted.
//
// "join" and "heartbeat" are a broker's of a cluster, "after 3s" lets time pass, and "dead 2" is what
// a probe has found; cluster_script_test.go has them.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		s := &scriptState{
			image: metadata.Empty(), rand: rand.New(rand.NewPCG(1, 2)),
			broker: config.NewBroker(nil), store: metadata.NewStore(),
			now: time.Unix(0, 0), sessions: newSessions(testSession),
		}
		file.Play(t, func(b script.Block) string { return s.run(strings.Join(b.Lines, "\n")) })
	})
}

// enableELR enables eligible leader replicas, as the first records of every cluster do.
var enableELR = []metadata.Record{&protocol.FeatureLevelRecord{Name: elrFeature, FeatureLevel: 1}}

// scriptState is the state of one script.
type scriptState struct {
	image  *metadata.Image
	rand   *rand.Rand
	broker *config.Broker
	ids    byte

	store    *metadata.Store // which numbers the entries
	now      time.Time
	sessions *sessions
	spaces   *spaces

	setsELR bool // the script has set the ELR feature level; until then, ELR is treated as enabled
}

func (s *scriptState) newID() protocol.UUID {
	s.ids++
	return protocol.UUID{15: s.ids}
}

func (s *scriptState) run(ask string) string {
	head, body, _ := strings.Cut(ask, "\n")
	name, rest, _ := strings.Cut(head, " ")
	switch name {
	case "brokers":
		return s.brokers(strings.Fields(rest))
	case "config":
		key, value, _ := strings.Cut(rest, "=")
		s.broker = config.NewBroker(config.Map{key: value})
		return ""
	case "after":
		return s.after(rest)
	case "dead":
		return s.dead(rest)
	case "mend":
		due := mend(s.image, s.broker, nil, rest == "late")
		return s.show(slices.Concat(due.clean, due.unclean, due.crashed), nil)
	case "relieve":
		return s.show(relieve(s.image, s.spaces), nil)
	case "balance":
		return s.show(balance(s.image, s.spaces), nil)
	}
	decide, ok := decisions[name]
	if !ok {
		return "error: no decision is called " + name
	}
	records, resp, err := decide(s, []byte(body))
	if err != nil {
		return "error: " + err.Error()
	}
	return s.show(records, resp)
}

// show applies records and prints them, and a response if there is one.
func (s *scriptState) show(records []metadata.Record, resp any) string {
	for _, r := range records {
		if f, ok := r.(*protocol.FeatureLevelRecord); ok && f.Name == elrFeature {
			s.setsELR = true
		}
	}
	img := s.image
	if !s.setsELR {
		img, _, _ = img.Apply(enableELR)
	}
	records, _, err := complete(img, records, s.brokerConfig)
	if err != nil {
		return "error: " + err.Error()
	}
	var out strings.Builder
	for _, r := range records {
		out.WriteString("+ " + render(reflect.ValueOf(r)) + "\n")
	}
	if text := s.apply(records); text != "" {
		return text
	}
	if resp != nil {
		out.WriteString(render(reflect.ValueOf(resp)))
	}
	return strings.TrimSpace(out.String())
}

func (s *scriptState) brokerConfig(*metadata.Image) *config.Broker { return s.broker }

func (s *scriptState) apply(records []metadata.Record) string {
	next, delta, err := s.image.Apply(records)
	if err != nil {
		return "error: " + err.Error()
	}
	if len(records) > 0 {
		s.store.Publish(next, delta, s.store.Applied()+1)
		s.image = s.store.Image()
	}
	return ""
}

// brokers registers brokers: 1, or 2-fenced, or 3-leaving.
func (s *scriptState) brokers(list []string) string {
	var records []metadata.Record
	for _, b := range list {
		id, state, _ := strings.Cut(b, "-")
		n, err := strconv.Atoi(id)
		if err != nil {
			return "error: " + err.Error()
		}
		br := metadata.Broker{
			ID: metadata.BrokerID(n), Epoch: 1, Fenced: state == "fenced",
			InControlledShutdown: state == "leaving",
		}
		records = append(records, br.Record())
	}
	return s.apply(records)
}

// scripted is a decision that a script can ask for.
type scripted func(s *scriptState, body []byte) ([]metadata.Record, any, error)

// request makes a decision out of a function on a request.
func request[M interface{ Default() }, R any](empty func() M,
	decide func(*scriptState, M) ([]metadata.Record, R),
) scripted {
	return func(s *scriptState, body []byte) ([]metadata.Record, any, error) {
		m := empty()
		m.Default()
		if err := json.Unmarshal(body, m); err != nil {
			return nil, nil, err
		}
		records, resp := decide(s, m)
		return records, resp, nil
	}
}

func record[M interface {
	metadata.Record
	Default()
}](empty func() M) scripted {
	return func(s *scriptState, body []byte) ([]metadata.Record, any, error) {
		m := empty()
		m.Default()
		return []metadata.Record{m}, nil, json.Unmarshal(body, m)
	}
}

func of[T any]() *T { return new(T) }

var decisions = map[string]scripted{
	"join":                  join,
	"heartbeat":             heartbeat,
	"propose":               propose,
	"ClusterRecord":         record(of[protocol.ClusterRecord]),
	"PartitionChangeRecord": record(of[protocol.PartitionChangeRecord]),
	"FeatureLevelRecord":    record(of[protocol.FeatureLevelRecord]),
	"RegisterBrokerRecord":  record(of[protocol.RegisterBrokerRecord]),
	"CreateTopics": request(of[protocol.CreateTopicsRequest],
		func(s *scriptState, m *protocol.CreateTopicsRequest) ([]metadata.Record,
			*protocol.CreateTopicsResponse,
		) {
			records, resp := createTopics(s.image, m, s.broker, s.newID, newPlacer(s.image, s.rand, s.spaces))
			for i := range resp.Topics {
				resp.Topics[i].Configs = resp.Topics[i].Configs[:0]
			}
			return records, resp
		}),
	"CreateTopicsConfigs": request(of[protocol.CreateTopicsRequest],
		func(s *scriptState, m *protocol.CreateTopicsRequest) ([]metadata.Record,
			*protocol.CreateTopicsResponse,
		) {
			return createTopics(s.image, m, s.broker, s.newID, newPlacer(s.image, s.rand, s.spaces))
		}),
	"DeleteTopics": request(of[protocol.DeleteTopicsRequest],
		func(s *scriptState, m *protocol.DeleteTopicsRequest) ([]metadata.Record,
			*protocol.DeleteTopicsResponse,
		) {
			return deleteTopics(s.image, m)
		}),
	"CreatePartitions": request(of[protocol.CreatePartitionsRequest],
		func(s *scriptState, m *protocol.CreatePartitionsRequest) ([]metadata.Record,
			*protocol.CreatePartitionsResponse,
		) {
			return createPartitions(s.image, m, s.broker, newPlacer(s.image, s.rand, s.spaces))
		}),
	"ElectLeaders": request(of[protocol.ElectLeadersRequest],
		func(s *scriptState, m *protocol.ElectLeadersRequest) ([]metadata.Record,
			*protocol.ElectLeadersResponse,
		) {
			return electLeaders(s.image, m, s.spaces, nil)
		}),
	"AlterPartitionReassignments": request(of[protocol.AlterPartitionReassignmentsRequest],
		func(s *scriptState, m *protocol.AlterPartitionReassignmentsRequest) ([]metadata.Record,
			*protocol.AlterPartitionReassignmentsResponse,
		) {
			return alterPartitionReassignments(s.image, m, s.broker)
		}),
	"ListPartitionReassignments": request(of[protocol.ListPartitionReassignmentsRequest],
		func(s *scriptState, m *protocol.ListPartitionReassignmentsRequest) ([]metadata.Record,
			*protocol.ListPartitionReassignmentsResponse,
		) {
			return nil, ListPartitionReassignments(s.image, m)
		}),
	"UpdateFeatures": request(of[protocol.UpdateFeaturesRequest],
		func(s *scriptState, m *protocol.UpdateFeaturesRequest) ([]metadata.Record,
			*protocol.UpdateFeaturesResponse,
		) {
			return updateFeatures(s.image, m, s.broker)
		}),
	"AlterConfigs": request(of[protocol.AlterConfigsRequest],
		func(s *scriptState, m *protocol.AlterConfigsRequest) ([]metadata.Record, []resourceResult) {
			return alterConfigs(s.image, replacements(m), s.broker)
		}),
	"IncrementalAlterConfigs": request(of[protocol.IncrementalAlterConfigsRequest],
		func(s *scriptState, m *protocol.IncrementalAlterConfigsRequest) ([]metadata.Record,
			[]resourceResult,
		) {
			return alterConfigs(s.image, increments(m), s.broker)
		}),
	"AssignReplicasToDirs": request(of[protocol.AssignReplicasToDirsRequest],
		func(s *scriptState, m *protocol.AssignReplicasToDirsRequest) ([]metadata.Record,
			*protocol.AssignReplicasToDirsResponse,
		) {
			return assignReplicasToDirs(s.image, m, s.broker)
		}),
	"RegisterBroker": func(s *scriptState, body []byte) ([]metadata.Record, any, error) {
		var b metadata.Broker
		err := json.Unmarshal(body, &b)
		records, resp := registerAlone(s.image, registration("cluster", b))
		return records, fmt.Sprint("epoch ", resp.BrokerEpoch), err
	},
	"UnregisterBroker": func(s *scriptState, body []byte) ([]metadata.Record, any, error) {
		var m protocol.UnregisterBrokerRequest
		if err := json.Unmarshal(body, &m); err != nil {
			return nil, nil, err
		}
		records, err := unregisterBroker(s.image, metadata.BrokerID(m.BrokerId))
		return records, nil, err
	},
}

// render prints a value without its zero fields.
func render(v reflect.Value) string {
	switch x := v.Interface().(type) {
	case protocol.UUID:
		return fmt.Sprint("id", x[15])
	case resourceResult:
		return fmt.Sprintf("%d %q ", x.resource.Type, x.resource.Name) + outcome(x.code, x.text)
	}
	switch v.Kind() {
	case reflect.Pointer:
		return render(v.Elem())
	case reflect.String:
		return strconv.Quote(v.String())
	case reflect.Slice:
		return renderSlice(v)
	case reflect.Struct:
		return renderStruct(v)
	}
	return fmt.Sprint(v.Interface())
}

func outcome(code int16, text *string) string {
	if code == 0 {
		return "ok"
	}
	return protocol.Error(code).Name() + " " + *text
}

func renderSlice(v reflect.Value) string {
	var parts []string
	lines := v.Type().Elem().Kind() == reflect.Struct
	for i := range v.Len() {
		part := render(v.Index(i))
		if lines {
			part = strings.TrimPrefix(part, v.Type().Elem().Name())
			part = "\n  " + strings.ReplaceAll(part, "\n", "\n  ")
		}
		parts = append(parts, part)
	}
	if lines {
		return "[" + strings.Join(parts, "") + "]"
	}
	return "[" + strings.Join(parts, " ") + "]"
}

func renderStruct(v reflect.Value) string {
	var parts []string
	for i := range v.NumField() {
		f := v.Type().Field(i)
		field := v.Field(i)
		if !f.IsExported() || field.IsZero() || field.Kind() == reflect.Slice && field.Len() == 0 &&
			f.Name == "Configs" {
			continue
		}
		text := ""
		if code, ok := field.Interface().(int16); ok && f.Name == "ErrorCode" {
			text = protocol.Error(code).Name()
		} else {
			text = render(field)
		}
		parts = append(parts, f.Name+":"+text)
	}
	return v.Type().Name() + "{" + strings.Join(parts, " ") + "}"
}
