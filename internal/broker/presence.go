package broker

import (
	"github.com/travisjeffery/jocko/internal/fault"
	"github.com/travisjeffery/jocko/internal/presence"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// The functions in this file report the activity of a test's clients to Options.Presence, which must not be nil.

// isFromTestedClient reports whether a request comes from the application under test, and not from the control API or the console.
func (rq *Request) isFromTestedClient() bool {
	return !rq.Conn.IsInProcess() && rq.ClientID() != fault.ConsoleClientID
}

// resolveTopicName returns the name of a topic that the request identifies by name or by ID. It returns "" for an unknown ID.
func (rq *Request) resolveTopicName(topic topicKey) string {
	if t := rq.Image.TopicByID(topic.id); t != nil {
		return t.Name
	}
	return topic.name
}

func (b *Broker) notePresence(rq *Request, role presence.Role, topic topicKey) {
	if rq.isFromTestedClient() {
		b.Presence.NoteRequest(rq.Conn, rq.ClientID(), role, rq.resolveTopicName(topic))
	}
}

// noteMember reports a request if only a member of a group sends its API.
func (b *Broker) noteMember(rq *Request) {
	switch rq.Header.Key {
	case protocol.JoinGroup, protocol.Heartbeat, protocol.ConsumerGroupHeartbeat, protocol.ShareGroupHeartbeat, protocol.StreamsGroupHeartbeat:
		b.notePresence(rq, presence.Member, topicKey{})
	}
}

// noteProducer reports a producer if its first batch has a sequence number.
func (b *Broker) noteProducer(rq *Request, topic topicKey, batches []byte) {
	if batch, _, err := record.Next(batches); err == nil && batch.HasProducerID() {
		b.notePresence(rq, presence.IdempotentProducer, topic)
	}
}

// noteConsumer reports all topics of the fetch's session.
func (f *fetch) noteConsumer() {
	for topic := range f.session.topics {
		f.b.notePresence(f.rq, presence.Consumer, topic)
	}
}
