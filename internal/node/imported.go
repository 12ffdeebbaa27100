package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// importState is the state of a node that `jocko import kafka` created, until it is a member of its cluster.
type importState struct {
	seed    *raft.Seed // nil for any other node
	pending bool       // the metadata log is not initialized
}

// position returns the value of serf.Node.Import.
func (i importState) position() string {
	if !i.pending {
		return ""
	}
	return i.seed.Position
}

// checkImported checks the directories of an imported node, and their source, before its first start.
func (n *Node) checkImported(dirs []commitlog.Contents) error {
	img := n.imported.seed.Image
	if n.peers == nil && len(img.BrokersWithReplicas()) > 1 {
		return fmt.Errorf("%s was imported from a cluster of %d brokers, but this node is configured as standalone: start it "+
			"with the server.properties that the import wrote. %s", n.metadataDir(), img.BrokerCount(), unchangedHint)
	}
	if n.peers != nil {
		n.peers.formerClusterID = img.ClusterID()
	}
	for _, d := range dirs {
		if err := n.checkOwned(d, img.ClusterID()); err != nil {
			return err
		}
	}
	if source := n.imported.seed.Source; source.Restarted(n.env.FS) {
		return fmt.Errorf("%s was used by Apache Kafka after the import, so %s may lack records: stop Kafka, and run `jocko "+
			"import kafka` again with new directories. To start anyway, delete %s. %s", source.Dir, n.metadataDir(),
			filepath.Join(n.raftDir(), raft.SeedSourceFile), unchangedHint)
	}
	return nil
}

// checkImportedConfig rejects a start on imported directories with an unrelated configuration, such as the one that a
// package installs.
func (n *Node) checkImportedConfig() error {
	path := filepath.Join(n.metadataDir(), config.ImportedFile)
	file, err := textfile.Decode(vfs.ReadFile(n.env.FS, path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var missing []string
	if err == nil {
		missing, err = config.MissingImportedKeys(file, n.static)
	}
	if err != nil {
		return fmt.Errorf("reading the imported configuration %s: %w", path, err)
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the configuration lacks %s, which the import from Apache Kafka set in %s, so records could be deleted "+
		"or ACLs not enforced: start the node with that file, or remove the file if it is obsolete. %s",
		strings.Join(missing, ", "), path, unchangedHint)
}

// bootstrapImported initializes the metadata log with the imported metadata, unless another node's is more recent.
func (n *Node) bootstrapImported(ctx context.Context) error {
	if !n.imported.pending {
		return nil
	}
	seed, address := n.imported.seed, ""
	if p := n.peers; p != nil {
		if won, err := p.member.ElectImported(ctx, n.store.Self(), seed.Position); err != nil || !won {
			return err
		}
		address = voter(p.self).Address
	}
	if err := n.raft.BootstrapFrom(seed, address); err != nil {
		return fmt.Errorf("loading the imported metadata: %w", err)
	}
	n.env.Logger.Info("initialized metadata log from Apache Kafka's metadata", "position", seed.Position,
		"topics", seed.Image.TopicCount())
	return nil
}

// finishImport discards the imported metadata once the node has caught up with its cluster. Otherwise a node that
// later loses its metadata log could revert to it.
func (n *Node) finishImport() error {
	seed := n.imported.seed
	if seed == nil {
		return nil
	}
	self := n.store.Self()
	switch own, latest := seed.Image.Broker(self), n.store.Image().Broker(self); {
	case own == nil:
	case latest == nil:
		return fmt.Errorf("the cluster has no record of broker %d, so it was removed, or the controllers were not imported with "+
			"it: run `jocko import kafka` on every controller and broker, with new directories", self)
	case latest.Epoch > own.Epoch:
		return fmt.Errorf("broker %d ran again after it was imported to %s, so the logs there are outdated: run `jocko import "+
			"kafka` again with new directories", self, n.metadataDir())
	case latest.Epoch < own.Epoch:
		return fmt.Errorf("the other nodes were imported before broker %d last ran in Apache Kafka, so their metadata is "+
			"outdated: run `jocko import kafka` again on all nodes, with new directories", self)
	}
	n.imported = importState{}
	if n.peers != nil {
		// If the broadcast times out, the next state exchange delivers the change.
		_ = n.peers.serf.Update(func(self *serf.Node) { self.Import = "" })
	}
	return raft.RemoveSeed(n.env.FS, n.raftDir(), seed)
}
