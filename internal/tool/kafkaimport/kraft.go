package kafkaimport

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// metadataLogName is the directory of a KRaft node's metadata log and snapshots.
const metadataLogName = "__cluster_metadata-0"

// kraftLog is the state at the end of one node's KRaft metadata log.
type kraftLog struct {
	image  *metadata.Image // without the records of an open metadata transaction
	epoch  int32           // of the last record
	end    int64           // offset after the last record
	voters []voter         // nil for a static quorum, whose voters are in controller.quorum.voters
	// zkMigration is the state of a migration from ZooKeeper (KIP-866).
	zkMigration int8
	isTorn      bool // a partial batch follows end
}

// voter is a member of KRaft's quorum.
type voter struct {
	id      int32
	address string // host:port of its controller listener
}

// The values of Kafka's ZkMigrationState in which ZooKeeper is not used.
const (
	zkMigrationNone = 0
	zkPostMigration = 3
)

// position returns the value of raft.Seed.Position. Like Raft, it orders logs by epoch and then by offset.
func (l *kraftLog) position() string { return fmt.Sprintf("%010d-%020d", l.epoch, l.end) }

// kraftReader replays KRaft records. Uncommitted ones count, as they would if their node won the next election.
type kraftReader struct {
	kraftLog
	listener  string            // the name of the controller listener
	pending   []metadata.Record // not yet applied to image
	beforeTxn *metadata.Image   // nil outside a metadata transaction (KIP-868)
	hasFooter bool              // a snapshot footer was read
}

// readKRaftLog reads the newest snapshot in dir, and then the rest of the log. listener selects the voters' addresses.
func readKRaftLog(dir, listener string) (*kraftLog, error) {
	entries, err := vfs.ReadOSDir(dir)
	if err != nil {
		return nil, err
	}
	var snapshot string
	var segments []string
	for _, e := range entries { // in offset order
		switch filepath.Ext(e.Name()) {
		case ".checkpoint":
			snapshot = e.Name()
		case ".log":
			segments = append(segments, e.Name())
		}
	}
	r := &kraftReader{kraftLog: kraftLog{image: metadata.Empty()}, listener: listener}
	if snapshot != "" {
		if err := r.readSnapshot(filepath.Join(dir, snapshot)); err != nil {
			return nil, withPath(filepath.Join(dir, snapshot), err)
		}
	}
	// Skip the segments that the snapshot covers. Offsets in file names are zero-padded, so they compare as strings.
	for len(segments) > 1 && segments[1] <= fmt.Sprintf("%020d.log", r.end) {
		segments = segments[1:]
	}
	for i, name := range segments {
		err := readBatches(filepath.Join(dir, name), r.replayLogBatch)
		r.isTorn = errors.Is(err, errPartialBatch) && i == len(segments)-1
		if err != nil && !r.isTorn {
			return nil, withPath(filepath.Join(dir, name), err)
		}
	}
	r.image = cmp.Or(r.beforeTxn, r.image) // Kafka's next controller would abort an open transaction
	for t := range r.image.Topics() {
		if i := slices.IndexFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) == 0 }); i >= 0 {
			return nil, fmt.Errorf("%s: corrupt metadata: topic %s has no record of partition %d", dir, t.Name, i)
		}
	}
	return &r.kraftLog, nil
}

// withPath adds a file's path to an error from reading it.
func withPath(path string, err error) error {
	if errors.Is(err, fs.ErrPermission) { // Kafka creates its snapshots with mode 0600
		return fmt.Errorf("%s is not readable: run the import as the user that ran Kafka, or as root", path)
	}
	return fmt.Errorf("%s: %w", path, err)
}

// readSnapshot reads a file named <end offset>-<epoch>.checkpoint (KIP-630). Only the footer shows that the file was
// not truncated between two batches.
func (r *kraftReader) readSnapshot(name string) error {
	if _, err := fmt.Sscanf(filepath.Base(name), "%d-%d.checkpoint", &r.end, &r.epoch); err != nil {
		return fmt.Errorf("invalid snapshot name: %w", err)
	}
	if err := readBatches(name, r.replayBatch); err != nil {
		return err
	}
	if !r.hasFooter {
		return errors.New("corrupt snapshot: the footer is missing")
	}
	if r.end == 0 { // written by the format step; the first controller copies its records to the log
		r.image = metadata.Empty()
	}
	return nil
}

var errPartialBatch = errors.New("the file ends inside it")

// readBatches calls fn for each batch of a file, after checking its CRC. The batch is valid only during the call.
func readBatches(name string, fn func(record.Batch) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	in := bufio.NewReader(f)
	var buf bytes.Buffer
	for pos := int64(0); ; pos += int64(buf.Len()) {
		buf.Reset()
		if _, err := in.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
		b, err := readBatch(in, &buf)
		if errors.Is(err, io.EOF) {
			err = errPartialBatch
		}
		if err != nil {
			return fmt.Errorf("corrupt batch at position %d: %w", pos, err)
		}
		if err := fn(b); err != nil {
			return fmt.Errorf("offset %d: %w", b.BaseOffset(), err)
		}
	}
}

// readBatch reads one batch into buf, which grows only by the bytes that exist. A corrupt length therefore cannot cause
// a large allocation.
func readBatch(in io.Reader, buf *bytes.Buffer) (record.Batch, error) {
	if _, err := io.CopyN(buf, in, record.HeaderSize); err != nil {
		return nil, err
	}
	size, err := record.PeekSize(buf.Bytes())
	if err == nil {
		_, err = io.CopyN(buf, in, size-record.HeaderSize)
	}
	if err != nil {
		return nil, err
	}
	b, _, err := record.Next(buf.Bytes())
	if err != nil {
		return nil, err
	}
	return b, b.CheckCRC()
}

// replayLogBatch replays a batch of the log. The metadata log is never compacted, so a gap in its offsets means that
// records are missing.
func (r *kraftReader) replayLogBatch(b record.Batch) error {
	switch {
	case int64(b.NextOffset()) <= r.end: // covered by the snapshot
		return nil
	case int64(b.BaseOffset()) != r.end:
		return fmt.Errorf("corrupt metadata log: expected offset %d", r.end)
	}
	r.epoch, r.end = int32(b.LeaderEpoch()), int64(b.NextOffset())
	return r.replayBatch(b)
}

// replayBatch replays a batch of the log or of a snapshot. Its records are applied together, which builds one image
// instead of one per record.
func (r *kraftReader) replayBatch(b record.Batch) error {
	records := record.Read(b, record.NoLimits)
	defer records.Close()
	for records.Next() {
		rec := records.Record()
		var err error
		if b.IsControl() {
			err = r.replayControl(rec)
		} else {
			// The decoded record may alias the value, whose buffer is reused.
			err = r.replayRecord(bytes.Clone(rec.Value))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(records.Err(), r.applyPending())
}

// Types of KRaft's control records. The others carry nothing that an import needs.
const (
	snapshotFooterType = 4
	votersType         = 6
)

// replayControl replays a control record. Its key is a 16-bit version followed by a 16-bit type.
func (r *kraftReader) replayControl(rec *record.Record) error {
	if len(rec.Key) < 4 {
		return errors.New("corrupt control record")
	}
	switch binary.BigEndian.Uint16(rec.Key[2:]) {
	case snapshotFooterType:
		r.hasFooter = true
	case votersType:
		var v protocol.KRaftVotersRecord
		if err := v.Decode(protocol.NewDecoder(rec.Value), 0); err != nil {
			return fmt.Errorf("corrupt voters record: %w", err)
		}
		r.voters = nil // each record lists all voters (KIP-853)
		for _, member := range v.Voters {
			if len(member.Endpoints) == 0 {
				return fmt.Errorf("corrupt voters record: voter %d has no endpoint", member.VoterId)
			}
			e := member.Endpoints[0]
			for _, other := range member.Endpoints {
				if strings.EqualFold(other.Name, r.listener) {
					e = other
				}
			}
			r.voters = append(r.voters, voter{member.VoterId, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))})
		}
	}
	return nil
}

// applyPending applies the pending records.
func (r *kraftReader) applyPending() error {
	if len(r.pending) == 0 {
		return nil
	}
	next, _, err := r.image.Apply(fillPartitionGaps(r.image, r.pending))
	if err != nil {
		return fmt.Errorf("corrupt metadata: %w", err)
	}
	r.image = next
	r.pending = nil
	return nil
}

// maxPartitionGap bounds what a corrupt record can allocate. Kafka creates far fewer partitions at once.
const maxPartitionGap = 1 << 20

// fillPartitionGaps returns records with a placeholder, which has no replicas, for each partition that a higher one
// precedes. Kafka accepts partitions in any order, and a migration from ZooKeeper writes them in that of a hash table,
// but an image grows by one at a time.
func fillPartitionGaps(img *metadata.Image, records []metadata.Record) (filled []metadata.Record) {
	counts := make(map[metadata.TopicID]int32)
	for _, rec := range records {
		if p, ok := rec.(*protocol.PartitionRecord); ok {
			count := counts[p.TopicId]
			if t := img.TopicByID(p.TopicId); t != nil {
				count = max(count, int32(len(t.Partitions)))
			}
			for id := count; id < p.PartitionId && p.PartitionId-count < maxPartitionGap; id++ {
				filled = append(filled, &protocol.PartitionRecord{TopicId: p.TopicId, PartitionId: id})
			}
			counts[p.TopicId] = max(count, p.PartitionId+1)
		}
		filled = append(filled, rec)
	}
	return filled
}

// The KRaft record types that Jocko's metadata log does not have in the same form.
const (
	registerBrokerType       = 0
	partitionType            = 3
	partitionChangeType      = 5
	fenceBrokerType          = 7
	unfenceBrokerType        = 8
	brokerChangeType         = 17
	noOpType                 = 20
	zkMigrationStateType     = 21
	beginTransactionType     = 23
	endTransactionType       = 24
	abortTransactionType     = 25
	registerControllerType   = 27
	unregisterControllerType = 29
	lastKRaftType            = unregisterControllerType
)

// recordBody is a KRaft record, or a metadata.Record with the same layout.
type recordBody interface {
	Versions() (lo, hi int16)
	Decode(d *protocol.Decoder, version int16) error
}

// replayRecord replays one record: frame version, type and version as unsigned varints, and then the body.
//
// It rejects an unknown type, version or tagged field. Skipping one could lose metadata that a newer Kafka enforces.
func (r *kraftReader) replayRecord(value []byte) error {
	d := protocol.NewDecoder(value)
	frame, typ, version := d.UVarint(), d.UVarint(), d.UVarint()
	unknown := fmt.Errorf("unknown metadata record of type %d, version %d: Kafka versions after 4.4 are not supported", typ, version)
	if d.Err() != nil || frame != 1 || typ > lastKRaftType {
		return unknown
	}
	var body recordBody
	switch typ {
	case fenceBrokerType, unfenceBrokerType, noOpType, registerControllerType, unregisterControllerType:
		return nil // all brokers start fenced, and the KRaft quorum is not imported
	case beginTransactionType, endTransactionType, abortTransactionType:
		return r.replayTransaction(typ)
	case registerBrokerType:
		body = protocol.NewKRaftRegisterBrokerRecord()
	case partitionType:
		body = protocol.NewKRaftPartitionRecord()
	case partitionChangeType:
		body = protocol.NewKRaftPartitionChangeRecord()
	case brokerChangeType:
		body = protocol.NewKRaftBrokerRegistrationChangeRecord()
	case zkMigrationStateType:
		body = protocol.NewKRaftZkMigrationStateRecord()
	default:
		body = protocol.NewMetadataRecord(int16(typ))
	}
	if body == nil {
		return unknown
	}
	if _, highest := body.Versions(); version > uint32(highest) {
		return unknown
	}
	err := errors.Join(protocol.DecodeStrict(d, body, int16(version)), d.Finish())
	switch {
	case errors.Is(err, protocol.ErrUnsupportedVersion):
		return unknown
	case err != nil:
		return fmt.Errorf("corrupt metadata record of type %d: %w", typ, err)
	}
	return r.convertRecord(body)
}

// replayTransaction begins, ends or aborts a metadata transaction (KIP-868). Transactions do not nest. Images are
// immutable, so an abort only has to return to the one from before the transaction.
func (r *kraftReader) replayTransaction(typ uint32) error {
	if err := r.applyPending(); err != nil {
		return err
	}
	if (typ == beginTransactionType) != (r.beforeTxn == nil) {
		return errors.New("corrupt metadata: unmatched transaction marker")
	}
	switch typ {
	case beginTransactionType:
		r.beforeTxn = r.image
	case abortTransactionType:
		r.image = r.beforeTxn
		r.beforeTxn = nil
	default:
		r.beforeTxn = nil
	}
	return nil
}

// convertRecord queues Jocko's equivalent of a KRaft record.
func (r *kraftReader) convertRecord(body recordBody) error {
	switch k := body.(type) {
	case *protocol.KRaftZkMigrationStateRecord:
		r.zkMigration = k.ZkMigrationState
		return nil
	case *protocol.ClearElrRecord:
		return r.clearELR(k.TopicName)
	case *protocol.KRaftRegisterBrokerRecord:
		body = convertBroker(k)
	case *protocol.KRaftBrokerRegistrationChangeRecord:
		// Fencing and controlled shutdown are dropped, because all brokers start fenced.
		change := &protocol.BrokerRegistrationChangeRecord{
			BrokerId: k.BrokerId, BrokerEpoch: k.BrokerEpoch, CordonedLogDirs: k.CordonedLogDirs,
		}
		if len(k.LogDirs) > 0 { // an empty list means no change
			change.LogDirs = k.LogDirs
		}
		body = change
	case *protocol.KRaftPartitionRecord:
		body = &protocol.PartitionRecord{
			PartitionId: k.PartitionId, TopicId: k.TopicId, Replicas: k.Replicas, Isr: k.Isr,
			RemovingReplicas: k.RemovingReplicas, AddingReplicas: k.AddingReplicas,
			Leader: k.Leader, LeaderRecoveryState: k.LeaderRecoveryState,
			LeaderEpoch: k.LeaderEpoch, PartitionEpoch: k.PartitionEpoch, Directories: k.Directories,
			EligibleLeaderReplicas: k.EligibleLeaderReplicas, LastKnownElr: k.LastKnownElr,
		}
	case *protocol.KRaftPartitionChangeRecord:
		body = (*protocol.PartitionChangeRecord)(k)
	case *protocol.ClientQuotaRecord:
		// The image identifies a quota by its entity, so the same entity must always have the same form.
		slices.SortFunc(k.Entity, func(a, b protocol.ClientQuotaRecordEntityData) int {
			return strings.Compare(a.EntityType, b.EntityType)
		})
		if entity, err := quota.Normalize(k.Entity); err == nil { // checkSecurity reports the error
			k.Entity = entity
		}
	}
	r.pending = append(r.pending, body.(metadata.Record))
	return nil
}

// convertBroker returns the registration of a stopped broker. It omits the supported features, which are Kafka's.
func convertBroker(k *protocol.KRaftRegisterBrokerRecord) *protocol.RegisterBrokerRecord {
	b := &protocol.RegisterBrokerRecord{
		BrokerId: k.BrokerId, IncarnationId: k.IncarnationId, BrokerEpoch: k.BrokerEpoch, Rack: k.Rack, Fenced: true,
		LogDirs: k.LogDirs, CordonedLogDirs: k.CordonedLogDirs,
	}
	for _, e := range k.EndPoints {
		b.EndPoints = append(b.EndPoints, protocol.RegisterBrokerRecordBrokerEndpoint(e))
	}
	return b
}

// clearELR clears the eligible leader replicas of a topic or, if the name is empty, of all topics. Kafka writes such a
// record when min.insync.replicas changes (KIP-966). Image.Apply lacks it, so this rewrites the partitions.
func (r *kraftReader) clearELR(topic string) error {
	err := r.applyPending()
	for t := range r.image.Topics() {
		for _, p := range t.Partitions {
			if (topic == "" || topic == t.Name) && len(p.ELR)+len(p.LastKnownELR) > 0 {
				cleared := p.Record(t.ID)
				cleared.EligibleLeaderReplicas, cleared.LastKnownElr = nil, nil
				cleared.PartitionEpoch++
				r.pending = append(r.pending, cleared)
			}
		}
	}
	return err
}
