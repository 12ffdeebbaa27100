package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// checkOwnership rejects directories that belong to another node or cluster, lack the metadata log, or were written
// by a later version. It only reads, so rejected directories are left unchanged.
func (n *Node) checkOwnership() (raft.Inspection, error) {
	found, err := raft.Inspect(n.env.FS, n.raftDir())
	if err != nil {
		return found, fmt.Errorf("%s: %w", n.raftDir(), err)
	}
	dirs, err := n.inspectDirs()
	if err != nil {
		return found, err
	}
	n.store.SetSelf(n.resolveNodeID(dirs, found))
	if found.Corruption != nil {
		return found, fmt.Errorf("%w. %s", metadataCorruptionError(found.Corruption, n.raftDir(), n.peers == nil), unchangedHint)
	}
	if err := n.checkImportedConfig(); err != nil {
		return found, err
	}
	if n.imported.seed, err = raft.ReadSeed(n.env.FS, n.raftDir()); err != nil {
		return found, fmt.Errorf("%s: %w. %s", n.raftDir(), err, unchangedHint)
	}
	if n.imported.pending = n.imported.seed != nil && !found.Initialized; n.imported.pending {
		return found, n.checkImported(dirs)
	}
	if !found.Initialized && n.peers != nil {
		n.peers.noStoredID = !slices.ContainsFunc(dirs, func(d commitlog.Contents) bool { return d.NodeID >= 0 })
		return found, n.checkJoiningDirs(dirs)
	}
	if !found.Initialized {
		return found, n.checkUnowned(dirs)
	}
	if err := checkFeatures(found); err != nil {
		return found, err
	}
	for _, d := range dirs {
		if err := n.checkOwned(d, found.Image.ClusterID()); err != nil {
			return found, err
		}
		if n.peers != nil && d.ClusterID != "" { // Without a snapshot, the image lacks the ID until the node has a controller.
			n.peers.formerClusterID = d.ClusterID
		}
	}
	return found, nil
}

// metadataCorruptionError describes a corrupt metadata log and, in a cluster, how to restore it from the other
// nodes.
func metadataCorruptionError(cause error, dir string, standalone bool) error {
	if standalone {
		return fmt.Errorf("metadata log in %s: %w", dir, cause)
	}
	return fmt.Errorf("metadata log: %w. If the other nodes of the cluster are running, quarantine %s with "+
		"`jocko quarantine metadata` and restart: the node will fetch the metadata from them and keep its partitions", cause, dir)
}

// metadataLogError describes why the metadata log stopped while the node was running.
func metadataLogError(err error, dir string, standalone bool) error {
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrAppliedConflict) {
		return metadataCorruptionError(err, dir, standalone)
	}
	return fmt.Errorf("metadata log failed: %w", err)
}

// checkJoiningDirs checks the directories of a clustered node that has no metadata log, either because it is new or
// because it lost the log. They must all belong to one cluster, which is then the only one that the node may join.
func (n *Node) checkJoiningDirs(dirs []commitlog.Contents) error {
	for _, d := range dirs {
		switch {
		case d.Kafka != "":
			return kafkaDirError(d)
		case d.ClusterID == "" && d.Partitions > 0:
			return fmt.Errorf("%s holds %d partitions, such as %s, but has no cluster ID. %s", d.Path,
				d.Partitions, d.Example, unchangedHint)
		case d.ClusterID == "":
		case n.peers.formerClusterID == "":
			n.peers.formerClusterID = d.ClusterID
		case n.peers.formerClusterID != d.ClusterID:
			return fmt.Errorf("%s belongs to cluster %s, but another directory belongs to cluster %s. %s", d.Path,
				d.ClusterID, n.peers.formerClusterID, unchangedHint)
		}
	}
	return nil
}

// resolveNodeID returns the configured node ID, else the ID stored in the directories, else the default for a
// standalone node. It returns metadata.Unknown for a node that has yet to join a cluster.
func (n *Node) resolveNodeID(dirs []commitlog.Contents, found raft.Inspection) metadata.BrokerID {
	if config.NodeID.IsSet(n.static) || config.BrokerID.IsSet(n.static) {
		return metadata.BrokerID(config.ID(n.static))
	}
	for _, d := range dirs {
		if d.NodeID >= 0 {
			return metadata.BrokerID(d.NodeID)
		}
	}
	if n.peers == nil {
		return metadata.BrokerID(config.ID(n.static))
	}
	if m := found.Image.NodeOf(found.Server); m != nil {
		return m.ID
	}
	return metadata.Unknown
}

// idForDirs returns the node ID to store in new log dirs when they are opened. A new node with peers stores its ID
// only after it has registered, because the cluster may reject the ID.
func idForDirs(n *Node) metadata.BrokerID {
	if n.peers != nil && n.peers.noStoredID {
		return metadata.Unknown
	}
	return n.store.Self()
}

// inspectDirs reads the log dirs and the metadata directory. It skips unreadable ones, which will be offline.
func (n *Node) inspectDirs() (dirs []commitlog.Contents, err error) {
	paths := config.Dirs(n.static)
	if !slices.Contains(paths, n.metadataDir()) {
		paths = append(paths, n.metadataDir())
	}
	for _, path := range paths {
		d, err := commitlog.InspectDir(n.env.FS, path)
		if err != nil {
			return nil, fmt.Errorf("%w. %s", err, unchangedHint)
		}
		if err := n.checkClusterID(d.ClusterID); err != nil && d.Kafka == "" {
			return nil, fmt.Errorf("%s: %w. %s", path, err, unchangedHint)
		}
		if d.Err == nil {
			dirs = append(dirs, d)
		}
	}
	return dirs, nil
}

// checkClusterID rejects an existing cluster's ID if a different one is configured. Either may be "".
func (n *Node) checkClusterID(id string) error {
	if want := config.ClusterID.In(n.static); want != "" && id != "" && id != want {
		return fmt.Errorf("cluster.id (CLUSTER_ID) is %s, but the cluster's ID is %s", want, id)
	}
	return nil
}

const unchangedHint = "Nothing was changed. See docs/reference/errors.md#broker-fails-to-start"

// checkUnowned rejects directories that hold data when the metadata log is new and so has no record of that data.
func (n *Node) checkUnowned(dirs []commitlog.Contents) error {
	for _, d := range dirs {
		if d.Kafka != "" {
			return kafkaDirError(d)
		}
		if other := filepath.Join(d.Path, raft.DirName); other != n.raftDir() && n.hasMetadataLog(other) {
			return fmt.Errorf("there is no metadata log in %s, but there is one in %s: set metadata.log.dir=%s, or put that directory first "+
				"in log.dirs. %s", n.raftDir(), other, d.Path, unchangedHint)
		}
	}
	for _, d := range dirs {
		switch {
		case d.Partitions > 0:
			return fmt.Errorf("there is no metadata log in %s, but %s holds %d partitions, such as %s, which cannot "+
				"be used without it. Check that its disk is mounted. Restore %s, or set metadata.log.dir to its location; to create a new cluster, "+
				"set log.dirs to new directories. If the partitions belong to Apache Kafka, see docs/manual/migrate.md. %s", n.raftDir(), d.Path, d.Partitions,
				d.Example, n.raftDir(), unchangedHint)
		case d.ClusterID != "":
			return fmt.Errorf("there is no metadata log in %s, but %s belongs to cluster %s. Check that its disk is mounted. Restore %s, or set "+
				"metadata.log.dir to its location; to create a new cluster, set log.dirs to new directories. If the directory "+
				"belongs to Apache Kafka, see docs/manual/migrate.md. %s",
				n.raftDir(), d.Path, d.ClusterID, n.raftDir(), unchangedHint)
		}
	}
	return nil
}

func (n *Node) hasMetadataLog(raftDir string) bool {
	found, err := raft.Inspect(n.env.FS, raftDir)
	return found.Initialized || errors.Is(err, raft.ErrUnsupportedFormat)
}

func kafkaDirError(d commitlog.Contents) error {
	return fmt.Errorf("%s is an Apache Kafka directory (it contains %s), which cannot be opened in place. Convert it "+
		"with `jocko import kafka`, as described in docs/manual/migrate.md. %s", d.Path, d.Kafka, unchangedHint)
}

// checkOwned checks a directory against an existing metadata log. It rejects directories of another cluster or node,
// and partitions of unknown origin.
func (n *Node) checkOwned(d commitlog.Contents, cluster string) error {
	same := d.ClusterID == cluster && cluster != "" // an earlier version adopted the directory
	switch {
	case d.Kafka != "" && !same:
		return kafkaDirError(d)
	case d.ClusterID != "" && cluster != "" && !same:
		return fmt.Errorf("%s belongs to cluster %s according to its meta.properties, but the metadata log in %s "+
			"belongs to cluster %s. %s", d.Path, d.ClusterID, n.raftDir(), cluster, unchangedHint)
	case d.NodeID >= 0 && d.NodeID != int32(n.store.Self()):
		return fmt.Errorf("%s belongs to node %d according to its meta.properties, but this is node %d. %s",
			d.Path, d.NodeID, n.store.Self(), unchangedHint)
	case d.Partitions > 0 && !d.Meta:
		return fmt.Errorf("%s holds %d partitions, such as %s, but has no meta.properties. Restore that file, or "+
			"remove the directory from log.dirs. %s", d.Path, d.Partitions, d.Example, unchangedHint)
	}
	return nil
}

// checkFeatures rejects feature levels that this version does not support, because it could misinterpret their
// records.
func checkFeatures(found raft.Inspection) error {
	for name, level := range found.Image.Features() {
		i := slices.IndexFunc(controller.Features, func(f controller.Feature) bool {
			return f.Name == name
		})
		switch {
		case i < 0:
			return fmt.Errorf("cluster uses feature %s at level %d, which this version does not support: start a "+
				"later version. %s", name, level, unchangedHint)
		case level > controller.Features[i].Max:
			return fmt.Errorf("cluster uses feature %s at level %d, but this version supports levels up to %d: start a later version. %s",
				name, level, controller.Features[i].Max, unchangedHint)
		}
	}
	return nil
}

// directoryID returns the ID that identifies this node's metadata log in Raft: the stored server ID, else the ID in
// a log bootstrapped standalone, else the ID of the directory. Adding or removing log dirs does not change it. A
// clustered node with a new log always gets a new ID, because a Raft server must not keep its identity after losing
// its vote.
func (n *Node) directoryID(found raft.Inspection) (protocol.UUID, error) {
	switch {
	case found.Server != (protocol.UUID{}):
		return found.Server, nil
	case found.Directory != (protocol.UUID{}):
		return found.Directory, nil
	case n.peers != nil && !found.Initialized:
		return n.newID(), nil
	}
	for _, d := range n.dirs.List() {
		if filepath.Clean(d.Path) == n.metadataDir() && d.Err == nil {
			return d.ID, nil
		}
	}
	return commitlog.EnsureID(n.env.FS, n.metadataDir(), int32(n.store.Self()), n.env.Now(),
		n.random.dirs)
}

// nodeOf returns a function that maps a metadata directory ID to its node ID. own is this node's directory ID.
func (n *Node) nodeOf(own protocol.UUID) func(protocol.UUID) metadata.BrokerID {
	return func(id protocol.UUID) metadata.BrokerID {
		if id == own {
			return n.store.Self()
		}
		if m := n.store.Image().NodeOf(id); m != nil {
			return m.ID
		}
		return metadata.Unknown
	}
}
