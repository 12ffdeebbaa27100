package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/raft"
)

// checkOwnership refuses to start on directories that aren't this node's, that lack the metadata
// log, or that a later version wrote. It reads only: what is refused stays as it was, to the byte.
func (n *Node) checkOwnership() (raft.Found, error) {
	found, err := raft.Inspect(n.env.FS, n.raftDir())
	if err != nil {
		return found, fmt.Errorf("%s: %w", n.raftDir(), err)
	}
	dirs, err := n.inspectDirs()
	if err != nil {
		return found, err
	}
	n.store.SetSelf(n.identify(dirs, found))
	if found.Damage != nil {
		return found, fmt.Errorf("%w. %s", explainDamage(found.Damage, n.raftDir(), n.peers == nil), untouched)
	}
	if !found.Begun && n.peers != nil {
		n.peers.unnamed = !slices.ContainsFunc(dirs, func(d commitlog.Contents) bool { return d.NodeID >= 0 })
		return found, n.checkFormer(dirs)
	}
	if !found.Begun {
		return found, n.checkUnowned(dirs)
	}
	if err := checkFeatures(found); err != nil {
		return found, err
	}
	for _, d := range dirs {
		if err := n.checkOwned(d, found.Image.ClusterID()); err != nil {
			return found, err
		}
	}
	return found, nil
}

// explainDamage says which metadata log is damaged. Where others have it too, this node can get it from them.
func explainDamage(damage error, dir string, alone bool) error {
	if alone {
		return fmt.Errorf("the metadata log in %s: %w", dir, damage)
	}
	return fmt.Errorf("the metadata log: %w. If the other nodes of the cluster run, move %s away and start again: the node gets the "+
		"metadata from them, and keeps its partitions", damage, dir)
}

// explainEnd says why the metadata log stopped while the node ran.
func explainEnd(err error, dir string, alone bool) error {
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, raft.ErrContradicted) {
		return explainDamage(err, dir, alone)
	}
	return fmt.Errorf("the metadata log can't go on: %w", err)
}

// checkFormer looks at the directories of a node that has peers and no metadata log: it is new, or it
// has lost the log and gets it from the others. They must all be of one cluster, which is then the
// only one that the node joins.
func (n *Node) checkFormer(dirs []commitlog.Contents) error {
	for _, d := range dirs {
		switch {
		case d.Kafka != "":
			return kafkas(d)
		case d.ClusterID == "" && d.Partitions > 0:
			return fmt.Errorf("%s holds %d partitions, such as %s, and doesn't say of which cluster. %s", d.Path,
				d.Partitions, d.Example, untouched)
		case d.ClusterID == "":
		case n.peers.former == "":
			n.peers.former = d.ClusterID
		case n.peers.former != d.ClusterID:
			return fmt.Errorf("%s is of the cluster %s, and another directory is of %s. %s", d.Path,
				d.ClusterID, n.peers.former, untouched)
		}
	}
	return nil
}

// identify tells which node this is: the one that is configured, else the one that the directories
// are of, else the only one of a new cluster. A node that is to join one doesn't know yet.
func (n *Node) identify(dirs []commitlog.Contents, found raft.Found) metadata.BrokerID {
	if id := config.ID(n.static); config.NodeID.IsSet(n.static) || config.BrokerID.IsSet(n.static) {
		return metadata.BrokerID(id)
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

// idForDirs returns the id that new log dirs get when they are opened. A new node with peers stores its id only
// after it has registered, because the cluster may refuse the id.
func idForDirs(n *Node) metadata.BrokerID {
	if n.peers != nil && n.peers.unnamed {
		return metadata.Unknown
	}
	return n.store.Self()
}

// inspectDirs looks at the log dirs and the directory of the metadata log. Those that can't be read
// are left out: they will be offline.
func (n *Node) inspectDirs() (dirs []commitlog.Contents, err error) {
	paths := slices.Clone(config.Dirs(n.static))
	if !slices.ContainsFunc(paths, func(p string) bool {
		return filepath.Clean(p) == n.metadataDir()
	}) {
		paths = append(paths, n.metadataDir())
	}
	for _, path := range paths {
		d, err := commitlog.InspectDir(n.env.FS, path)
		if err != nil {
			return nil, fmt.Errorf("%w. %s", err, untouched)
		}
		if d.Err == nil {
			dirs = append(dirs, d)
		}
	}
	return dirs, nil
}

const untouched = "Nothing was changed. See docs/refused-starts.md"

// checkUnowned refuses directories that hold something when the metadata log is new, for then
// nothing is known of it.
func (n *Node) checkUnowned(dirs []commitlog.Contents) error {
	for _, d := range dirs {
		if d.Kafka != "" {
			return kafkas(d)
		}
		if other := filepath.Join(d.Path, raftFolder); other != n.raftDir() && n.hasLog(other) {
			return fmt.Errorf("there is no metadata log in %s, but there is one in %s: set metadata.log.dir=%s, or put that directory first "+
				"in log.dirs. %s", n.raftDir(), other, d.Path, untouched)
		}
	}
	for _, d := range dirs {
		switch {
		case d.Partitions > 0:
			return fmt.Errorf("there is no metadata log in %s, but %s holds %d partitions, such as %s, of which nothing is known without "+
				"it. Restore %s, or set metadata.log.dir to where it is; to begin a new cluster, empty the log dirs. If the partitions are "+
				"Apache Kafka's, see docs/migrating.md. %s", n.raftDir(), d.Path, d.Partitions,
				d.Example, n.raftDir(), untouched)
		case d.ClusterID != "":
			return fmt.Errorf("there is no metadata log in %s, but %s is of the cluster %s. Restore %s, or set metadata.log.dir to where "+
				"it is; to begin a new cluster, empty the log dirs. If the directory is Apache Kafka's, see docs/migrating.md. %s",
				n.raftDir(), d.Path, d.ClusterID, n.raftDir(), untouched)
		}
	}
	return nil
}

func (n *Node) hasLog(raftDir string) bool {
	found, err := raft.Inspect(n.env.FS, raftDir)
	return found.Begun || errors.Is(err, raft.ErrNotUnderstood)
}

func kafkas(d commitlog.Contents) error {
	return fmt.Errorf("%s is a directory of Apache Kafka's: it has %s. This version can't open it. Start with another log.dirs, and "+
		"bring the topics over as docs/migrating.md says. %s", d.Path, d.Kafka, untouched)
}

// checkOwned refuses a directory of another cluster or node, and partitions of unknown origin,
// beside the cluster's metadata log.
func (n *Node) checkOwned(d commitlog.Contents, cluster string) error {
	same := d.ClusterID == cluster && cluster != "" // an earlier version took the directory over
	switch {
	case d.Kafka != "" && !same:
		return kafkas(d)
	case d.ClusterID != "" && cluster != "" && !same:
		return fmt.Errorf("%s is of the cluster %s, says its meta.properties, and the metadata log in %s is of %s. %s", d.Path, d.ClusterID, n.raftDir(), cluster, untouched)
	case d.NodeID >= 0 && d.NodeID != int32(n.store.Self()):
		return fmt.Errorf("%s is of node %d, says its meta.properties, and this is node %d. %s",
			d.Path, d.NodeID, n.store.Self(), untouched)
	case d.Partitions > 0 && !d.Meta:
		return fmt.Errorf("%s holds %d partitions, such as %s, and no meta.properties that says whose they are. Restore that file, or move "+
			"the partitions elsewhere. %s", d.Path, d.Partitions, d.Example, untouched)
	}
	return nil
}

// checkFeatures refuses features at levels that this version doesn't have: there may be records
// that only look familiar.
func checkFeatures(found raft.Found) error {
	for name, level := range found.Image.Features() {
		i := slices.IndexFunc(controller.Features, func(f controller.Feature) bool {
			return f.Name == name
		})
		switch {
		case i < 0:
			return fmt.Errorf("the cluster has the feature %s at level %d, and this version doesn't know it: a later one has to be "+
				"started. %s", name, level, untouched)
		case level > controller.Features[i].Max:
			return fmt.Errorf("the cluster has the feature %s at level %d, and this version goes up to %d: a later one has to be started. %s",
				name, level, controller.Features[i].Max, untouched)
		}
	}
	return nil
}

// directoryID is Raft's name for the directory that the metadata log is in: what is written there, what
// a log that this node began alone says, and else the id of that directory. Log dirs come and go
// without changing it. A new log of a node with peers gets a new name, whatever was there before: a
// server must not forget a vote and keep its name.
func (n *Node) directoryID(found raft.Found) (protocol.UUID, error) {
	switch {
	case found.Server != (protocol.UUID{}):
		return found.Server, nil
	case found.Directory != (protocol.UUID{}):
		return found.Directory, nil
	case n.peers != nil && !found.Begun:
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

// nodeOf tells which node has a directory of the metadata log: this one's is own, and others are
// members of the cluster.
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
