package group

import (
	"encoding/binary"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Classic subscriptions and assignments (ConsumerProtocolSubscription, ConsumerProtocolAssignment) start with a
// two-byte version. An unknown higher version is decoded as the highest known one.

// subscriptionVersion splits a subscription or assignment into version and body.
func subscriptionVersion(b []byte, highest int16) (version int16, body []byte, err error) {
	if len(b) < 2 {
		return 0, nil, protocol.Malformed("subscription or assignment has no version")
	}
	version = int16(binary.BigEndian.Uint16(b))
	if version < 0 {
		return 0, nil, protocol.Malformed("subscription or assignment has a negative version")
	}
	return min(version, highest), b[2:], nil
}

// readClassicSubscription decodes a complete subscription.
func readClassicSubscription(b []byte) (*protocol.ConsumerProtocolSubscription, error) {
	s := protocol.NewConsumerProtocolSubscription()
	_, highest := s.Versions()
	version, body, err := subscriptionVersion(b, highest)
	if err != nil {
		return nil, err
	}
	var d protocol.Decoder
	d.Reset(body)
	return s, s.Decode(&d, version)
}

// readClassicAssignment decodes an assignment. Zero bytes decode as an empty assignment.
func readClassicAssignment(b []byte) (*protocol.ConsumerProtocolAssignment, error) {
	a := protocol.NewConsumerProtocolAssignment()
	if len(b) == 0 {
		return a, nil
	}
	_, highest := a.Versions()
	version, body, err := subscriptionVersion(b, highest)
	if err != nil {
		return nil, err
	}
	var d protocol.Decoder
	d.Reset(body)
	return a, a.Decode(&d, version)
}

// classicAssignment encodes an assignment in the version of the member's subscription, omitting deleted topics.
func classicAssignment(a assignment, subscription []byte, img *metadata.Image) ([]byte, error) {
	m := protocol.NewConsumerProtocolAssignment()
	_, highest := m.Versions()
	version, _, err := subscriptionVersion(subscription, highest)
	if err != nil {
		return nil, err
	}
	for _, id := range sortedTopics(a) {
		if t := img.TopicByID(id); t != nil {
			m.AssignedPartitions = append(m.AssignedPartitions,
				protocol.ConsumerProtocolAssignmentTopicPartition{Topic: t.Name, Partitions: a[id]})
		}
	}
	e := protocol.NewEncoder()
	e.Int16(version)
	m.Encode(e, version)
	return slices.Clone(e.Bytes()), nil
}

// partitions returns the owned partitions without their epochs.
func (o owned) partitions() assignment {
	a := make(assignment, len(o))
	for topic, ps := range o {
		for _, p := range ps {
			a[topic] = append(a[topic], p.index)
		}
	}
	return a
}

// classicSubscription returns the metadata of the member's preferred protocol. All its protocols list the same
// topics.
func (m *consumerMember) classicSubscription() []byte {
	return m.classic.SupportedProtocols[0].Metadata
}

func (m *consumerMember) classicProtocol() string { return m.classic.SupportedProtocols[0].Name }
