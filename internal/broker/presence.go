package broker

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/presence"
)

// The functions in this file report the activity of a test's clients to Options.Presence.

// isFromTestedClient reports whether a request comes from the application under test, and not from the control API or the console.
func (rq *Request) isFromTestedClient() bool {
	return !rq.Conn.IsInProcess() && rq.ClientID() != protocol.ConsoleClientID
}

// resolveTopicName returns the name of a topic that the request identifies by name or by ID. It returns "" for an unknown ID.
func (rq *Request) resolveTopicName(topic topicKey) string {
	if t := rq.Image.TopicByID(topic.id); t != nil {
		return t.Name
	}
	return topic.name
}

func (b *Broker) noteUse(rq *Request, kind presence.Kind, name string) {
	if b.Presence != nil && rq.isFromTestedClient() {
		b.Presence.NoteRequest(rq.Conn, rq.ClientID(), presence.Use{Kind: kind, Name: name})
	}
}

func (b *Broker) noteMember(rq *Request, memberID string) {
	b.noteUse(rq, presence.Membership, memberID)
}

// noteProducer tells an idempotent producer from another by the first of its batches.
func (b *Broker) noteProducer(rq *Request, topic topicKey, batches []byte) {
	kind := presence.ProducingUnsequenced
	if batch, _, err := record.Next(batches); err == nil && batch.HasProducerID() {
		kind = presence.ProducingInSequence
	}
	b.noteUse(rq, kind, rq.resolveTopicName(topic))
}

// noteConsumer reports all topics of the fetch's session.
func (f *fetch) noteConsumer() {
	for topic := range f.session.topics {
		f.b.noteUse(f.rq, presence.Consuming, f.rq.resolveTopicName(topic))
	}
}
