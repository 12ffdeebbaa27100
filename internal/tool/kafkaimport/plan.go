// Package kafkaimport converts the directories of a stopped Apache Kafka node in KRaft mode to those of a Jocko node.
//
// The main type is Plan. NewPlan only reads, and rejects everything that would be lost or not enforced. Plan.Run
// writes the new directories. Partitions need no conversion, so closed segments are hard-linked and the rest is
// copied. The metadata becomes a raft.Seed, from which the cluster initializes its metadata log (decision 0045).
//
// Invariants: the source is never modified, and a node cannot start from the target until the import is complete.
package kafkaimport

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Options describes the import of one node.
type Options struct {
	From []string // all of the Kafka broker's log directories, or a controller's metadata directory
	To   []string // a missing or empty directory for each; the first also gets the metadata and server.properties
	// Config is Kafka's server.properties. If empty, it is searched for next to From and in the usual locations.
	Config string
	// Metadata lists further directories with a meta.properties and a metadata log: the broker's metadata.log.dir,
	// or copies of separate controllers' directories. With the latter, the brokers replace those controllers.
	Metadata []string
	// ControllerConfig is the configuration of a controller that the brokers replace. It is searched for like Config.
	ControllerConfig string
	SecretFile       string     // cluster.secret.file; required for a cluster that is not bound to loopback
	Overrides        config.Map // configs to set in the new server.properties
	Copy             bool       // never create hard links
	DryRun           bool       // Kafka may be running, and Plan.Run will not be called
}

// Summary describes what an import converts. The counts of topics, ACLs, credentials and quotas are cluster-wide.
type Summary struct {
	Cluster        string   `json:"cluster_id"`
	Node           int32    `json:"node"`
	Brokers        []int32  `json:"brokers"`                 // all registered brokers
	Controllers    []int32  `json:"controllers,omitempty"`   // the dedicated ones that must be imported too
	Running        bool     `json:"kafka_running,omitempty"` // in a dry run
	KafkaConfig    string   `json:"kafka_config"`            // path of the configuration read
	Config         string   `json:"config"`                  // path of the configuration written
	MetadataFrom   string   `json:"metadata_from"`
	MetadataOffset int64    `json:"metadata_offset"` // end offset of the KRaft log in MetadataFrom
	Topics         int      `json:"topics"`
	Replicas       int      `json:"replicas"` // on this node
	ACLs           int      `json:"acls"`
	Credentials    int      `json:"scram_credentials"`
	Quotas         int      `json:"quotas"`
	LinkedBytes    int64    `json:"linked_bytes"`
	CopiedBytes    int64    `json:"copied_bytes"`
	Notes          []string `json:"notes"` // files and configs that are skipped or have no effect
}

// Plan is an import that has passed all checks and has not written anything.
type Plan struct {
	Summary
	opt  Options     // with absolute paths
	role config.Role // of the Kafka node
	// voters is KRaft's quorum if the nodes keep their roles, and nil if every broker becomes a controller too.
	voters   []voter
	replaced map[int32]string // the metadata directories of other nodes, by ID
	dirs     []*logDir
	deleted  []commitlog.TP // skipped directories of deleted topics
	seed     raft.Seed
	static   config.Map // the new server.properties
	// restoreReferences keeps the values of config providers out of the new configuration file.
	restoreReferences func(static config.Map) config.Map
}

// NewPlan examines the source and the target without changing either.
//
// It fails if Kafka was not shut down cleanly or, except in a dry run, is running, if a target overlaps a source, has data
// or is too small, if committed metadata could be missed, if the node would not start, or if anything would be lost or
// not enforced. If the metadata is readable, the error lists all reasons of the last kind, one per line.
// The plan must not be used after an error.
func NewPlan(ctx context.Context, opt Options) (*Plan, error) {
	if len(opt.From) == 0 || len(opt.From) != len(opt.To) {
		return nil, fmt.Errorf("each log directory needs its own target: got %d with --from and %d with --to", len(opt.From), len(opt.To))
	}
	opt.From, opt.To = absolutePaths(opt.From), absolutePaths(opt.To)
	if opt.SecretFile != "" {
		opt.SecretFile = absolutePaths([]string{opt.SecretFile})[0]
	}
	for _, key := range []string{
		config.LogDirs.Name, config.LogDir.Name, config.MetadataLogDir.Name, config.NodeID.Name, config.BrokerID.Name, config.ProcessRoles.Name,
	} {
		if _, ok := opt.Overrides[key]; ok {
			return nil, fmt.Errorf("--override cannot set %s: the directories are those of --to, and the ID and roles are Kafka's", key)
		}
	}
	p := &Plan{opt: opt, Summary: Summary{Config: filepath.Join(opt.To[0], config.ImportedFile), Notes: []string{}}}
	if err := p.readIDs(); err != nil {
		return nil, err
	}
	kafka, err := p.readKafkaConfig()
	if err != nil {
		return nil, err
	}
	source, err := p.readShutdown()
	if err != nil {
		return nil, err
	}
	if err := p.checkTargets(); err != nil {
		return nil, err
	}
	log, err := p.readMetadata(kafka)
	if err != nil {
		return nil, err
	}
	img, err := p.convertImage(log.image)
	if err != nil {
		return nil, err
	}
	p.seed = raft.Seed{Position: log.position(), Image: img, Source: source}
	if err := p.adoptControllerConfig(kafka); err != nil {
		return nil, err
	}
	p.static, err = p.convertConfig(ctx, kafka, img)
	errs := []error{err}
	errs = append(errs, p.checkImage(img)...) // needs p.static
	errs = append(errs, p.scanDirs(ctx, img)...)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	p.summarize()
	return p, p.checkFreeSpace()
}

// Static returns the configuration of the new node.
func (p *Plan) Static() config.Map { return p.static }

// readIDs reads the cluster, node and directory IDs.
func (p *Plan) readIDs() error {
	for i, from := range p.opt.From {
		m, err := readMeta(from)
		switch {
		case err != nil:
			return err
		case exists(filepath.Join(from, raft.DirName)):
			return fmt.Errorf("%s is already a Jocko directory", from)
		case i == 0:
			p.Cluster, p.Node = m.cluster, m.node
		case m.cluster != p.Cluster || m.node != p.Node:
			return fmt.Errorf("%s and %s belong to different nodes: import each node separately", p.opt.From[0], from)
		}
		p.dirs = append(p.dirs, &logDir{from: from, to: p.opt.To[i], meta: m})
	}
	return nil
}

// summarize fills in the Summary's counts.
func (p *Plan) summarize() {
	img := p.seed.Image
	p.Topics = img.TopicCount()
	p.ACLs = img.ACLCount()
	p.Credentials = img.SCRAMCredentialCount()
	for range img.Quotas() {
		p.Quotas++
	}
	for b := range img.Brokers() {
		p.Brokers = append(p.Brokers, int32(b.ID))
	}
	for _, v := range p.voters {
		if !slices.Contains(p.Brokers, v.id) {
			p.Controllers = append(p.Controllers, v.id)
		}
	}
	for _, d := range p.dirs {
		linked, copied := d.sizes()
		p.Replicas += len(d.replicas)
		p.LinkedBytes += linked
		p.CopiedBytes += copied
	}
}

// sizes returns the bytes of the partitions' files.
func (d *logDir) sizes() (linked, copied int64) {
	for _, r := range d.replicas {
		for _, f := range r.files {
			if f.link {
				linked += f.size
			} else {
				copied += f.size
			}
		}
	}
	return linked, copied
}

// notef adds a line to Summary.Notes.
func (p *Plan) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func absolutePaths(paths []string) (abs []string) {
	for _, path := range paths {
		path, _ = filepath.Abs(path) // on error, later operations fail too
		abs = append(abs, path)
	}
	return abs
}
