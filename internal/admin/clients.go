package admin

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The memory of a listed client and of each of its topics, in bytes, apart from the names that clients choose.
const (
	listedClientCost = 256
	listedTopicCost  = 64
)

// listClients reveals a topic only to those who may describe it. It reveals the clients of no such topic, and the requests of any
// client, only to those who may describe the cluster.
func (s *Service) listClients(_ context.Context, rq Request, m *protocol.ListClientsRequest) (*protocol.ListClientsResponse, error) {
	resp := &protocol.ListClientsResponse{IsRestricted: !rq.Has(toDescribeCluster, "")}
	selection := newTopicSelection(rq, m.Topics)
	for a := range s.Clients.All() {
		resp.LacksTopics = resp.LacksTopics || a.LacksTopics
		listed := protocol.ListClientsResponseClient{
			Principal: a.Principal, ClientId: a.ClientID, Software: a.Software, SoftwareVersion: a.Version, Address: a.Address.String(),
			ConnectionCount: int32(a.Connections), RequestRate: a.RequestRate,
		}
		if resp.IsRestricted {
			listed.RequestRate = -1
		}
		for _, t := range a.Topics {
			if name := selection.findName(t.ID); name != "" {
				listed.Topics = append(listed.Topics, protocol.ListClientsResponseTopic{
					Topic: name, WriteIdleMs: encodeIdleTime(t.WriteIdle), ReadIdleMs: encodeIdleTime(t.ReadIdle),
					WriteRate: t.WriteRate, ReadRate: t.ReadRate,
				})
			}
		}
		needsTopic := resp.IsRestricted || len(m.Topics) > 0 || a.Connections == 0
		if needsTopic && len(listed.Topics) == 0 {
			continue
		}
		if err := rq.Charge(listedClientCost + listedTopicCost*len(listed.Topics)); err != nil {
			return nil, err
		}
		resp.Clients = append(resp.Clients, listed)
	}
	return resp, nil
}

func encodeIdleTime(idle time.Duration) int64 {
	if idle == clients.Never {
		return -1
	}
	return idle.Milliseconds()
}

// A topicSelection has the topics that a request has asked for and may describe. It evaluates the ACLs once for each.
type topicSelection struct {
	rq     Request
	wanted map[string]bool // empty for all topics
	names  map[protocol.UUID]string
}

func newTopicSelection(rq Request, topics []string) *topicSelection {
	s := &topicSelection{rq: rq, wanted: make(map[string]bool), names: make(map[protocol.UUID]string)}
	for _, name := range topics {
		s.wanted[name] = true
	}
	return s
}

// findName returns the name of a selected topic, and "" for one that is deleted or not selected.
func (s *topicSelection) findName(id protocol.UUID) string {
	name, isKnown := s.names[id]
	if isKnown {
		return name
	}
	t := s.rq.Image().TopicByID(id)
	if t != nil && (len(s.wanted) == 0 || s.wanted[t.Name]) && s.rq.Has(toDescribeTopic, t.Name) {
		name = t.Name
	}
	s.names[id] = name
	return name
}
