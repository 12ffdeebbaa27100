package node

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/remote"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
)

// newRemoteStorage creates this node's part of the online backup and of tiered storage, and registers its handlers and metrics.
func (n *Node) newRemoteStorage(remoteLog *remotelog.Reader) *remote.Storage {
	s := remote.New(remote.Options{
		URL: config.RemoteStorageURL.In(n.static), RestoreURLs: config.RemoteStorageRestoreURLs.In(n.static),
		OpenBucket: n.env.OpenBucket, DataDirs: append(config.Dirs(n.static), config.MetadataDir(n.static)),
		Store: n.store, Config: n.brokerConfig, Replicas: n.replicas, Remote: remoteLog, Pacer: n.dirs.Pacer(), Nodes: n.transport,
		Controller: n.controller, ActiveController: n.controllerClient.Active,
		NewID: n.newID, Now: n.env.Now, ExpiryTime: n.clock.Now,
		Logger: n.env.Logger, Changes: cmp.Or(n.audit.changes, n.env.Logger),
		CreateOffsetsTopic: func(ctx context.Context) error { return n.broker.CreateOffsetsTopic(ctx) },
	})
	s.Register(n.transport)
	n.controller.HandleOperations(s.Serve, remote.Operations...)
	n.controller.Backup = s.Deletions()
	n.metrics.Collect(s.Collect)
	return s
}
