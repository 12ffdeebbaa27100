package archive

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// test/upgrade reads buckets that earlier versions really wrote. These tests cover the cases that need large objects or a failure.

func newMemoryStore(t *testing.T) bucket.Store {
	store, err := bucket.Open("file:///bucket", bucket.Options{FS: vfs.NewMem(), Create: true})
	check(t, err)
	return store
}

func putBytes(t *testing.T, store bucket.Store, key string, data []byte) {
	check(t, store.Put(t.Context(), key, int64(len(data)), func() io.Reader { return bytes.NewReader(data) }))
}

// encodeEarlierObject returns an object with the offsets 100 to 199 and no records. A transaction is its producer ID, its first offset and
// the offset of its marker.
func encodeEarlierObject(aborted, open [][3]int64, hasLostOutcomes bool) (Object, []byte) {
	o := Object{Chain: ChainID{Backup: "b", Number: 1}, First: 100, End: 200, ID: 2, Previous: 1}
	block := make([]byte, BlockHeaderSize)
	o.SealBlock(block, o.First, o.End)
	var index []byte
	counts := [3]uint32{1, uint32(len(aborted)), uint32(len(open))}
	for _, part := range []any{Block{Next: o.End}, aborted, open, int64(77), int32(3), hasLostOutcomes, counts} {
		index, _ = binary.Append(index, binary.BigEndian, part)
	}
	data := binary.BigEndian.AppendUint64(append(block, index...), o.indexChecksum(index))
	o.Size = int64(len(data))
	return o, data
}

func readEarlierIndex(t *testing.T, aborted, open [][3]int64, hasLostOutcomes bool) (Object, *Index) {
	store := newMemoryStore(t)
	o, data := encodeEarlierObject(aborted, open, hasLostOutcomes)
	putBytes(t, store, o.Key(), data)
	x, err := o.ReadIndex(t.Context(), store)
	check(t, err)
	return o, x
}

func TestEarlierIndexDecidesTransactions(t *testing.T) {
	// Producer 3 has committed, and has then begun other transactions. Producer 5 was aborted while the index was being built.
	aborted := [][3]int64{{1, 50, 150}, {2, 50, 250}, {3, 120, 130}, {5, 60, 260}}
	open := [][3]int64{{3, 140, 0}, {5, 60, 0}, {4, 50, 0}}
	o, x := readEarlierIndex(t, aborted, open, false)
	for producer, want := range map[int64]string{1: "2 150", 2: "2 250", 3: "1 0", 4: "0 0", 5: "2 260", 6: "1 0"} {
		if got := fmt.Sprint(x.Decide(Transaction{ProducerID: producer, First: 50}, o.First)); got != want {
			t.Errorf("producer %d: got the outcome and the marker %s, want %s", producer, got, want)
		}
	}

	link := NewLink(o, x)
	want := []Transaction{{ProducerID: 4, First: 50}, {ProducerID: 2, First: 50}, {ProducerID: 5, First: 60}, {ProducerID: 3, First: 140}}
	if got := link.Open.Items(); !slices.Equal(got, want) || link.MaxTimestamp != 77 || link.LastEpoch != 3 {
		t.Errorf("got the link %+v with the open transactions %v, want %v", link, got, want)
	}

	o, x = readEarlierIndex(t, nil, nil, true)
	if outcome, marker := x.Decide(Transaction{ProducerID: 1, First: 50}, o.First); outcome != Aborted || marker != o.First {
		t.Errorf("a transaction whose outcome was lost has the outcome %d at offset %d, want an abort at %d", outcome, marker, o.First)
	}
}

func TestLargeEarlierIndex(t *testing.T) {
	aborted := slices.Repeat([][3]int64{{1, 110, 120}}, 2000)
	if _, x := readEarlierIndex(t, aborted, nil, false); len(x.Aborted) != len(aborted) {
		t.Errorf("got %d aborted transactions, want %d", len(x.Aborted), len(aborted))
	}
}

func TestCorruptEarlierObjectIsRejected(t *testing.T) {
	o, intact := encodeEarlierObject([][3]int64{{1, 50, 150}}, [][3]int64{{2, 50, 0}}, false)
	for i := range intact {
		store := newMemoryStore(t)
		data := slices.Clone(intact)
		data[i] ^= 1
		putBytes(t, store, o.Key(), data)
		if _, err := o.ReadWhole(t.Context(), store, make([]byte, o.Size)); !IsCorrupt(err) {
			t.Errorf("got %v for a changed byte %d, want a corrupt object", err, i)
		}
	}
}

func TestReadOpenToleratesMissingObject(t *testing.T) {
	store := newMemoryStore(t)
	o, data := encodeEarlierObject(nil, [][3]int64{{2, 150, 0}}, false)
	c := Chain{Number: 1, End: o.End, LastObject: o.ID, StableEnd: 150}
	if open, err := c.ReadOpen(t.Context(), store, o.Chain, nil); open != "" || err != nil {
		t.Errorf("got %v (%v) without the object, want nothing", open.Items(), err)
	}
	putBytes(t, store, o.Key(), data)
	if open, err := c.ReadOpen(t.Context(), store, o.Chain, nil); open != NewList(Transaction{ProducerID: 2, First: 150}) || err != nil {
		t.Errorf("got %v (%v), want the transaction of producer 2", open.Items(), err)
	}
}

func TestOnlyCurrentFormatIsExact(t *testing.T) {
	const count = 6
	for lastEarlier := range int64(count + 1) {
		store := newMemoryStore(t)
		for number := int64(1); number <= count; number++ {
			version := formatVersion
			if number <= lastEarlier {
				version = earlierFormat
			}
			var compressed bytes.Buffer
			w := gzip.NewWriter(&compressed)
			_, err := fmt.Fprintf(w, `{"version": %d}`, version)
			check(t, errors.Join(err, w.Close()))
			putBytes(t, store, Name{Backup: "b", Number: number, IsInexact: number == 5}.Key(), compressed.Bytes())
		}
		backups, err := ListBackups(t.Context(), store)
		check(t, err)
		isExact := backups[0].FindExact(t.Context())
		for _, n := range backups[0].Checkpoints {
			if want := n.Number > lastEarlier && n.Number != 5; isExact(n) != want {
				t.Errorf("format 1 ends with checkpoint %d: checkpoint %d is exact: %t, want %t", lastEarlier, n.Number, !want, want)
			}
		}
	}
}

// A partition that is late in the first checkpoint after an upgrade repeats its earlier position.
func TestNewCheckpointRemembersMissingIndexes(t *testing.T) {
	store := newMemoryStore(t)
	partitions := []Partition{{Chain: Chain{End: 1, StableEnd: protocol.StableEndWithoutIndexes}}, {Chain: Chain{End: 1}}}
	written := &Checkpoint{Name: Name{Backup: "b"}, Topics: []*Topic{{Partitions: partitions}}}
	check(t, written.Write(t.Context(), store))
	c, err := ReadCheckpoint(t.Context(), store, written.Name)
	check(t, err)
	if got := c.Topics[0].Partitions; !got[0].LacksIndexes || got[1].LacksIndexes {
		t.Errorf("got %+v, want only the first partition to lack indexes", got)
	}
}
