package records

import (
	"context"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Partitioner is the hash with which a family of clients chooses the partition of a key.
type Partitioner string

// The partitioners.
const (
	Murmur2 Partitioner = "murmur2" // Java, franz-go and KafkaJS
	CRC32   Partitioner = "crc32"   // librdkafka
	FNV1a   Partitioner = "fnv1a"   // Sarama, and kafka-go's Hash
)

// partitioners is in the order of preference.
var partitioners = []Partitioner{Murmur2, CRC32, FNV1a}

// PartitionerHelp lists the partitioners for help texts and errors.
const PartitionerHelp = "murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama)"

// ParsePartitioner fails for a name that is not in PartitionerHelp.
func ParsePartitioner(name string) (Partitioner, error) {
	if !slices.Contains(partitioners, Partitioner(name)) {
		return "", fmt.Errorf("unknown partitioner %q: want %s", name, PartitionerHelp)
	}
	return Partitioner(name), nil
}

// NewFunc returns the function that maps a key, which must not be nil, to one of a number of partitions. The function is not safe for
// concurrent use.
func (p Partitioner) NewFunc(partitions int) func(key []byte) int32 {
	var hasher kgo.PartitionerHasher // nil selects Kafka's
	switch p {
	case CRC32:
		hasher = kgo.SaramaHasher(crc32.ChecksumIEEE) // Despite its name, this has librdkafka's arithmetic.
	case FNV1a:
		hash := fnv.New32a()
		hasher = kgo.SaramaCompatHasher(func(key []byte) uint32 {
			hash.Reset()
			hash.Write(key)
			return hash.Sum32()
		})
	}
	byKey := kgo.StickyKeyPartitioner(hasher).ForTopic("")
	var r kgo.Record
	return func(key []byte) int32 {
		r.Key = key
		return int32(byKey.Partition(&r, partitions))
	}
}

const (
	keySampleRecords = 200
	keySampleBytes   = 8 << 20
	keySampleTime    = 2 * time.Second
	// minFitPercent tolerates a few records that another tool has written.
	minFitPercent = 90
)

// KeyEvidence shows how the newest keys of a topic were placed.
type KeyEvidence struct {
	Keys int                 `json:"keys"` // distinct keys in the sample; 0 for a topic with one partition
	Fits map[Partitioner]int `json:"fits"` // how many of those are where the partitioner would place them
}

// SampleKeys reads the newest records of a topic with a number of partitions. It fails like ReadPage.
func SampleKeys(ctx context.Context, adm client.Client, topic string, partitions int) (KeyEvidence, error) {
	evidence := KeyEvidence{Fits: map[Partitioner]int{}}
	if partitions < 2 {
		return evidence, nil
	}
	selection := Selection{Topic: topic, Limit: keySampleRecords, MaxBytes: keySampleBytes, MaxTime: keySampleTime}
	page, err := ReadPage(ctx, adm, PageQuery{Selection: selection, Start: Start{At: client.AtLatest}})
	if err != nil {
		return evidence, err
	}
	placed := make(map[string]int32)
	for _, r := range slices.Backward(page.Records) {
		if len(r.Key) > 0 { // librdkafka places an empty key at random
			placed[string(r.Key)] = r.partition
		}
	}
	evidence.Keys = len(placed)
	for _, p := range partitioners {
		place := p.NewFunc(partitions)
		for key, partition := range placed {
			if place([]byte(key)) == partition {
				evidence.Fits[p]++
			}
		}
	}
	return evidence, nil
}

// ListFitting returns the partitioners that explain the sample, the most common one first. Without keys, that is all of them.
func (e KeyEvidence) ListFitting() []Partitioner {
	return slices.DeleteFunc(slices.Clone(partitioners), func(p Partitioner) bool { return 100*e.Fits[p] < minFitPercent*e.Keys })
}
