package protocol_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// kmsgBody is the interface common to kmsg's requests and responses.
type kmsgBody interface {
	SetVersion(int16)
	AppendTo([]byte) []byte
	ReadFrom([]byte) error
}

func newKmsg(k protocol.Key, response bool) kmsgBody {
	if response {
		return kmsg.ResponseForKey(int16(k))
	}
	return kmsg.RequestForKey(int16(k))
}

func newMessage(k protocol.Key, response bool) protocol.Message {
	if response {
		return k.NewResponse()
	}
	return k.NewRequest()
}

// eachMessage runs a test for every key, version and direction that Kafka has.
func eachMessage(t *testing.T, test func(t *testing.T, k protocol.Key, version int16,
	response bool),
) {
	for _, k := range protocol.Keys() {
		if k.IsInternal() {
			continue // covered by TestInternalMessages
		}
		t.Run(k.String(), func(t *testing.T) {
			for version := k.MinVersion(); version <= k.MaxVersion(); version++ {
				test(t, k, version, false)
				test(t, k, version, true)
			}
		})
	}
}

const seedsPerMessage = 40

func TestKmsgRoundTripsOurEncoding(t *testing.T) {
	eachMessage(t, func(t *testing.T, k protocol.Key, version int16, response bool) {
		for seed := range uint64(seedsPerMessage) {
			m := newMessage(k, response)
			newFiller(seed).fill(reflect.ValueOf(m).Elem())
			ours := encode(m, version)
			o := newKmsg(k, response)
			o.SetVersion(version)
			if err := o.ReadFrom(ours); err != nil {
				t.Fatalf("v%d response=%t seed %d: kmsg: %v\n%x\n%+v", version, response, seed, err,
					ours, m)
			}
			if theirs := o.AppendTo(nil); !bytes.Equal(ours, theirs) {
				t.Fatalf("v%d response=%t seed %d: encoding differs from kmsg:\ngot  %x\nwant %x\n%+v", version, response,
					seed, ours, theirs, m)
			}
		}
	})
}

// writesLaterTags lists the versions in which kmsg, unlike Kafka, writes tagged fields of later
// versions.
func writesLaterTags(k protocol.Key, version int16, response bool) bool {
	switch {
	case k == protocol.Produce && response:
		return version == 9
	case k == protocol.Fetch && response:
		return version >= 12 && version < 16
	case k == protocol.Fetch:
		return version >= 12 && version < 18
	case k == protocol.BrokerHeartbeat && !response:
		return version < 2
	}
	return false
}

func TestRoundTripOfKmsgEncoding(t *testing.T) {
	eachMessage(t, func(t *testing.T, k protocol.Key, version int16, response bool) {
		if writesLaterTags(k, version, response) {
			return
		}
		reused := newMessage(k, response)
		for seed := range uint64(seedsPerMessage) {
			o := newKmsg(k, response)
			o.SetVersion(version)
			f := newFiller(seed)
			f.fillSlices = true // kmsg writes null records, also where Kafka forbids them
			f.fill(reflect.ValueOf(o).Elem())
			theirs := o.AppendTo(nil)
			for _, m := range []protocol.Message{newMessage(k, response), reused} {
				d := protocol.NewDecoder(theirs)
				if err := m.Decode(d, version); err != nil {
					t.Fatalf("v%d response=%t seed %d: %v\n%x\n%+v", version, response, seed, err,
						theirs, o)
				}
				if err := d.Finish(); err != nil {
					t.Fatalf("v%d response=%t seed %d: %v", version, response, seed, err)
				}
				if ours := encode(m, version); !bytes.Equal(ours, theirs) {
					t.Fatalf("v%d response=%t seed %d: encoding differs from kmsg:\ngot  %x\nwant %x\n%+v", version,
						response, seed, ours, theirs, o)
				}
			}
		}
	})
}

// Decoding into a used message and into a new one must give results that are equal in every version.
func TestReuse(t *testing.T) {
	eachMessage(t, func(t *testing.T, k protocol.Key, version int16, response bool) {
		reused := newMessage(k, response)
		for seed := range uint64(10) {
			m := newMessage(k, response)
			newFiller(seed).fill(reflect.ValueOf(m).Elem())
			in := encode(m, version)
			fresh := newMessage(k, response)
			if err := fresh.Decode(protocol.NewDecoder(in), version); err != nil {
				t.Fatal(err)
			}
			newFiller(seed + 1000).fill(reflect.ValueOf(reused).Elem())
			if err := reused.Decode(protocol.NewDecoder(in), version); err != nil {
				t.Fatal(err)
			}
			for v := k.MinVersion(); v <= k.MaxVersion(); v++ {
				if a, b := encode(fresh, v), encode(reused, v); !bytes.Equal(a, b) {
					t.Fatalf("decoded as v%d, encoded as v%d, seed %d: encodings differ:\nfresh  %x\nreused %x", version, v,
						seed, a, b)
				}
			}
		}
	})
}
