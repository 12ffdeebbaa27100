package declared

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Copies names the topics that a mirror or a restore writes to. A plan skips the settings that these own.
type Copies struct {
	Mirrored  client.MirroredTopics
	Restoring map[string]bool
}

// NewCopies returns a Copies without topics, whose maps are ready for use.
func NewCopies() Copies {
	return Copies{Mirrored: client.MirroredTopics{}, Restoring: make(map[string]bool)}
}

// Count returns the number of topics.
func (c Copies) Count() int { return len(c.Mirrored) + len(c.Restoring) }

func (p *Plan) isCopy(topic string) bool {
	return p.copies.Mirrored[topic] != "" || p.copies.Restoring[topic]
}

// skipRestoring reports whether a topic is being restored, and then records that.
func (p *Plan) skipRestoring(topic string) bool {
	isRestoring := p.copies.Restoring[topic]
	if isRestoring {
		p.Notes = append(p.Notes, fmt.Sprintf("skipped topic %s, which is being restored", topic))
	}
	return isRestoring
}

// noteSkipped records the fields of a topic that differ from the file, and that its mirror owns.
func (p *Plan) noteSkipped(topic string, fields ...string) {
	if len(fields) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("skipped %s of topic %s, because mirror %s copies that from its source",
			strings.Join(fields, ", "), topic, p.copies.Mirrored[topic]))
	}
}

// skipCopiedConfigs removes the configs that a copy takes from its source.
func (p *Plan) skipCopiedConfigs(topic string, configs map[string]string) {
	var skipped []string
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if config.FollowsSource(key) {
			skipped = append(skipped, key)
			delete(configs, key)
		}
	}
	p.noteSkipped(topic, skipped...)
}

// copyRejection matches the message of metadata.Image.CheckNotBeingCopied. Its error code alone could also be a topic policy's.
var copyRejection = regexp.MustCompile(`Topic (\S+) is (?:a read-only copy in mirror (\S+)\.|being restored:) `)

// detectCopy records the copy that a rejection names, if any. A client without DESCRIBE on the cluster cannot list them.
func (p *Plan) detectCopy(rejection error) {
	match := copyRejection.FindStringSubmatch(rejection.Error())
	if match == nil {
		return
	}
	if topic, mirror := match[1], match[2]; mirror != "" {
		p.copies.Mirrored[topic] = mirror
	} else {
		p.copies.Restoring[topic] = true
	}
}
