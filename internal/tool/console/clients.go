package console

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/connectors"
)

// The limits of a list of clients, which a page polls.
const (
	maxClients      = 1000
	maxClientTopics = 20
)

type clientsView struct {
	IsSupported  bool        `json:"supported"`    // false for Apache Kafka
	IsRestricted bool        `json:"restricted"`   // see client.ClientList
	LacksTopics  bool        `json:"lacks_topics"` // likewise
	Clients      []clientRow `json:"clients"`      // at most maxClients
	Total        int         `json:"total"`        // of all matching clients
}

type clientRow struct {
	client.ConnectedClient
	IdleMs     *int64 `json:"idle_ms"`     // null for a client without topics
	MoreTopics int    `json:"more_topics"` // beyond maxClientTopics
}

// listClients returns the busiest clients of the parameter topic, or of all topics, that contain the parameter search.
func listClients(ctx context.Context, c *call) (*clientsView, error) {
	var filter client.ClientFilter
	if topic := c.param("topic"); topic != "" {
		filter.Topics = []string{topic}
	}
	if user := c.param("user"); user != "" {
		filter.Users = []string{user}
	}
	list, err := client.ListClients(ctx, c.adm, filter)
	if errors.Is(err, client.ErrNoClientList) {
		return &clientsView{Clients: []clientRow{}}, nil
	}
	if list == nil {
		return nil, err
	}
	search := strings.ToLower(strings.TrimSpace(c.param("search")))
	matching := slices.DeleteFunc(list.Clients, func(found client.ConnectedClient) bool { return !matchesClient(&found, search) })
	view := &clientsView{IsSupported: true, IsRestricted: list.IsRestricted, LacksTopics: list.LacksTopics, Clients: []clientRow{}, Total: len(matching)}
	for _, found := range matching[:min(len(matching), maxClients)] {
		row := clientRow{ConnectedClient: found, IdleMs: found.IdleMs(), MoreTopics: max(len(found.Topics)-maxClientTopics, 0)}
		row.Topics = row.Topics[:len(row.Topics)-row.MoreTopics]
		view.Clients = append(view.Clients, row)
	}
	return view, err
}

// matchesClient reports whether the identity or a topic of a client contains search, which is in lower case.
func matchesClient(c *client.ConnectedClient, search string) bool {
	contains := func(text string) bool { return strings.Contains(strings.ToLower(text), search) }
	return slices.ContainsFunc([]string{c.User, c.ClientID, c.Software + " " + c.Version, c.Address}, contains) ||
		slices.ContainsFunc(c.Topics, func(t client.ClientTopic) bool { return contains(t.Topic) })
}

// describeTopicUse returns the sentences with which the dialog that deletes the parameter topic names its clients.
func describeTopicUse(ctx context.Context, c *call) ([]string, error) {
	topic := c.param("topic")
	return append([]string{}, client.DescribeTopicUse(ctx, c.adm, []string{topic}, false)[topic]...), nil
}

func listConnectors(ctx context.Context, c *call) (*connectors.Report, error) {
	return connectors.List(ctx, c.adm, connectors.Options{})
}
