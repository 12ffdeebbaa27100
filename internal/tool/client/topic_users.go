package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// maxNamedClients keeps the clients of a popular topic from filling the screen.
	maxNamedClients = 10
	// topicUseTimeout is how long a broker that hangs can delay a deletion.
	topicUseTimeout = 2 * time.Second
)

// DescribeTopicUse returns, by topic, a sentence for each client that has recently used one of the topics, for those who are about
// to delete them. It leaves out the console, in which they have probably just looked at the records. A further sentence says so if
// clients may be missing. The result is empty for Apache Kafka. It does not fail, so that it cannot prevent a deletion.
//
// onlyRunning is for a script's deletion. It also leaves out the clients that have disconnected, and Jocko's own commands: a broker may
// not have noticed yet that the script's previous command has exited.
func DescribeTopicUse(ctx context.Context, adm Client, topics []string, onlyRunning bool) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, min(topicUseTimeout, adm.Timeout()/3))
	defer cancel()
	sentences := make(map[string][]string)
	list, err := listClientsOf(ctx, adm, ClientFilter{Topics: topics})
	if errors.Is(err, ErrNoClientList) || errors.Is(err, envelope.ErrOutdatedBroker) {
		return sentences
	}
	if list != nil {
		isOmitted := func(c ConnectedClient) bool {
			return c.ClientID == protocol.ConsoleClientID || onlyRunning && (c.Connections == 0 || c.Software == softwareName)
		}
		for _, c := range slices.DeleteFunc(list.Clients, isOmitted) {
			for _, t := range c.Topics {
				sentences[t.Topic] = append(sentences[t.Topic], describeUse(&c, t))
			}
		}
	}
	for _, topic := range topics {
		if n := len(sentences[topic]); n > maxNamedClients {
			more := fmt.Sprintf("Further clients of %s: %d.", topic, n-maxNamedClients)
			sentences[topic] = append(sentences[topic][:maxNamedClients], more)
		}
		if err != nil || list.LacksTopics {
			sentences[topic] = append(sentences[topic], "Some clients of "+topic+" may be unknown.")
		}
	}
	return sentences
}

func describeUse(c *ConnectedClient, t ClientTopic) string {
	verb := "wrote to and read"
	if t.ReadIdleMs == nil {
		verb = "wrote to"
	} else if t.WriteIdleMs == nil {
		verb = "read"
	}
	idle := time.Duration(*findShorter(t.WriteIdleMs, t.ReadIdleMs)) * time.Millisecond
	state := "is connected"
	if c.Connections == 0 {
		state = "has disconnected"
	}
	return fmt.Sprintf("Client %q of user %q at %s %s %s %s ago, and %s.", c.ClientID, c.User, c.Address, verb, t.Topic, config.HumanDuration(idle), state)
}
