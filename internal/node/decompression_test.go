package node

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var codecs = map[string]kgo.CompressionCodec{
	"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
	"zstd": kgo.ZstdCompression(),
}

// compressingProducer sends batches that compress well, so the only limit they can hit is the decompressed size.
type compressingProducer struct {
	*testing.T
	cl *kgo.Client
}

func newCompressingProducer(t *testing.T, n *runningNode, c kgo.CompressionCodec) compressingProducer {
	return compressingProducer{t, client(t, n, kgo.RecordRetries(0), kgo.ProducerBatchCompression(c),
		kgo.ProducerBatchMaxBytes(90<<20), kgo.MaxBufferedBytes(200<<20), kgo.ManualFlushing())}
}

// produce sends values in one batch.
func (p compressingProducer) produce(topic string, values ...[]byte) error {
	ctx := testContext(p.T)
	var result kgo.FirstErrPromise
	for _, value := range values {
		p.cl.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte("k"), Value: value}, result.Promise())
	}
	return errors.Join(p.cl.Flush(ctx), result.Err())
}

// send expects a value to be rejected with want, or accepted if that is nil.
func (p compressingProducer) send(topic string, value []byte, want error, when string) {
	p.Helper()
	if err := p.produce(topic, value); !errors.Is(err, want) {
		p.Errorf("%s: value of %d bytes: %v, want %v", when, len(value), err, want)
	}
}

// max.decompressed.message.bytes applies to each record, with every codec and topic compression.type, as soon as it is
// set on the topic or as the cluster default.
func TestDecompressionIsCapped(t *testing.T) {
	n := run(t, Env{}, nil)
	adm := kadm.NewClient(client(t, n))
	small, large := compressibleText(1<<19), compressibleText(2<<20)
	for name, codec := range codecs {
		for _, topicCodec := range []string{"producer", "zstd", "uncompressed"} {
			topic := name + "-" + topicCodec
			createTopic(t, n, topic)
			set := func(op kadm.IncrementalOp, key, value string) {
				t.Helper()
				checkAltered(t)(adm.AlterTopicConfigs(testContext(t),
					[]kadm.AlterConfig{{Op: op, Name: key, Value: kadm.StringPtr(value)}}, topic))
			}
			set(kadm.SetConfig, "compression.type", topicCodec)
			set(kadm.SetConfig, "max.message.bytes", "4194304")
			p := newCompressingProducer(t, n, codec)
			p.send(topic, large, nil, topic+" without a cap")
			set(kadm.SetConfig, "max.decompressed.message.bytes", "1048576")
			p.send(topic, large, kerr.InvalidRecord, topic+" over the topic's cap")
			p.send(topic, small, nil, topic+" below the topic's cap")
			if err := p.produce(topic, small, small, small); err != nil {
				t.Errorf("%s: a batch above the cap, of records below it: %v", topic, err)
			}
			set(kadm.DeleteConfig, "max.decompressed.message.bytes", "")
			p.send(topic, large, nil, topic+" after the cap")
		}
	}
	checkAltered(t)(adm.AlterBrokerConfigs(testContext(t), []kadm.AlterConfig{{
		Op: kadm.SetConfig, Name: "max.decompressed.message.bytes",
		Value: kadm.StringPtr("1048576"),
	}}))
	for name, codec := range codecs {
		newCompressingProducer(t, n, codec).send(name+"-producer", large, kerr.InvalidRecord,
			name+" over the cluster's cap")
	}
	newCompressingProducer(t, n, kgo.NoCompression()).send("gzip-zstd", large, nil, "without compression")
}

// By default a batch may decompress to at most 64 MiB and 128 times its compressed size. Batches accepted under a
// higher limit remain searchable.
func TestDecompressionIsCappedByDefault(t *testing.T) {
	n := run(t, Env{}, nil)
	adm := kadm.NewClient(client(t, n))
	createTopic(t, n, "t")
	set := func(key, value string) {
		checkAltered(t)(adm.AlterTopicConfigs(testContext(t), []kadm.AlterConfig{{
			Op: kadm.SetConfig, Name: key,
			Value: kadm.StringPtr(value),
		}}, "t"))
	}
	set("max.message.bytes", "20000000")
	p := newCompressingProducer(t, n, codecs["zstd"])
	dense := sparseRandomBytes(70 << 20)
	for name, codec := range codecs {
		newCompressingProducer(t, n, codec).send("t", dense, kerr.MessageTooLarge, name+" over 64 MiB")
	}
	p.send("t", make([]byte, 20<<20), kerr.MessageTooLarge, "over 128 times")
	set("max.decompressed.message.bytes", "104857600")
	p.send("t", dense, nil, "under a higher cap")
	set("compression.type", "lz4")
	p.send("t", make([]byte, 20<<20), kerr.MessageTooLarge, "over 128 times, with recompression")
	set("max.message.bytes", "0")
	p.send("t", nil, kerr.MessageTooLarge, "with max.message.bytes=0")
	offsets, err := adm.ListOffsetsAfterMilli(testContext(t), 1, "t")
	if o, _ := offsets.Lookup("t", 0); err != nil || o.Err != nil || o.Offset != 0 {
		t.Errorf("ListOffsets by the first record's timestamp: got %+v, %v, want offset 0", o, err)
	}
}

// compressibleText returns n bytes that compress moderately with every codec.
func compressibleText(n int) []byte {
	var b bytes.Buffer
	for i := 0; b.Len() < n; i++ {
		fmt.Fprintf(&b, "%d the quick brown fox jumps over the lazy dog; ", i)
	}
	return b.Bytes()[:n]
}

// sparseRandomBytes returns n bytes of which one in 20 is random.
func sparseRandomBytes(n int) []byte {
	b := make([]byte, n)
	r := rand.New(rand.NewPCG(1, 2))
	for i := 0; i+160 <= n; i += 160 {
		binary.LittleEndian.PutUint64(b[i:], r.Uint64())
	}
	return b
}
