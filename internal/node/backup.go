package node

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/remote/archiver"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
)

// newArchiver creates this node's part of the online backup, and registers its handlers and metrics.
func (n *Node) newArchiver(remote *remotelog.Reader) *archiver.Archiver {
	a := archiver.New(archiver.Options{
		URL: config.RemoteStorageURL.In(n.static), RestoreURLs: config.RemoteStorageRestoreURLs.In(n.static),
		OpenBucket: n.env.OpenBucket, DataDirs: append(config.Dirs(n.static), config.MetadataDir(n.static)),
		Store: n.store, Config: n.brokerConfig, Replicas: n.replicas, Remote: remote, Pacer: n.dirs.Pacer(), Nodes: n.transport,
		Controller: n.controller, ActiveController: n.controllerClient.Active,
		NewID: n.newID, Now: n.env.Now, ExpiryTime: n.clock.Now,
		Logger: n.env.Logger, Changes: cmp.Or(n.audit.changes, n.env.Logger),
		CreateOffsetsTopic: func(ctx context.Context) error { return n.broker.CreateOffsetsTopic(ctx) },
	})
	a.Register(n.transport)
	n.controller.ChangeBackup = a.Change
	n.controller.BeforeDeletion = a.BeforeDeletion
	n.metrics.Collect(a.Collect)
	return a
}
