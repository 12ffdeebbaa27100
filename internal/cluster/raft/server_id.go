package raft

import (
	"slices"
	"strconv"
	"strings"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ServerID returns a server's Raft ID, which is its directory ID. The node ID cannot be used, because the cluster
// may assign it later.
func ServerID(directory protocol.UUID) string { return directory.String() }

// parseServerID returns the node ID and directory ID in a Raft server ID. The node ID is -1 except in the legacy
// form "<node>-<directory>", which existing logs keep.
func parseServerID(id string) (metadata.BrokerID, protocol.UUID, error) {
	if u, err := protocol.ParseUUID(id); err == nil {
		return -1, u, nil
	}
	node, directory, _ := strings.Cut(id, "-")
	n, err := strconv.ParseInt(node, 10, 32)
	if err != nil {
		return -1, protocol.UUID{}, err
	}
	u, err := protocol.ParseUUID(directory)
	return metadata.BrokerID(n), u, err
}

// serverID returns the Raft ID that the log uses for a directory, or a new one if it has none.
func (s *storage) serverID(directory protocol.UUID) (hraft.ServerID, error) {
	servers, err := s.servers()
	i := slices.IndexFunc(servers, func(server hraft.Server) bool {
		_, u, err := parseServerID(string(server.ID))
		return err == nil && u == directory
	})
	if err != nil || i < 0 {
		return hraft.ServerID(ServerID(directory)), err
	}
	return servers[i].ID, nil
}

// saveDirectoryID persists the server's directory ID before its first vote in a cluster. A log that began standalone
// has the ID of its log directory, which may change later.
func (s *storage) saveDirectoryID(directory protocol.UUID) error {
	isNew, err := s.isNew()
	if err != nil {
		return err
	}
	if saved, _ := s.votes.Get([]byte(serverKey)); !isNew && len(saved) > 0 { // it is in memory
		return nil
	}
	return s.votes.Set([]byte(serverKey), directory[:])
}

// servers returns the last configuration in the log, committed or not. A new log has none.
func (s *storage) servers() ([]hraft.Server, error) {
	metas, err := s.snaps.List()
	if err != nil {
		return nil, err
	}
	first, err := s.logs.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := s.logs.LastIndex()
	if err != nil {
		return nil, err
	}
	var servers []hraft.Server
	if len(metas) > 0 {
		servers = metas[0].Configuration.Servers
		first = max(first, metas[0].Index+1)
	}
	for index := max(first, 1); index <= last; index++ {
		var l hraft.Log
		if err := s.logs.GetLog(index, &l); err != nil {
			return nil, err
		}
		if l.Type == hraft.LogConfiguration {
			servers = hraft.DecodeConfiguration(l.Data).Servers
		}
	}
	return servers, nil
}
