package declared

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
)

func (p *Plan) isCopy(topic string) bool { return p.mirrored[topic] != "" }

// skipRestoring reports whether a topic is being restored, and then records that.
func (p *Plan) skipRestoring(topic string) bool {
	isRestoring := p.mirrored[topic] == metadata.RestoreMirror
	if isRestoring {
		p.Notes = append(p.Notes, fmt.Sprintf("skipped topic %s, which is being restored", topic))
	}
	return isRestoring
}

// noteSkipped records the fields of a topic that differ from the file, and that its mirror owns.
func (p *Plan) noteSkipped(topic string, fields ...string) {
	if len(fields) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("skipped %s of topic %s, which follows the source of mirror %s",
			strings.Join(fields, ", "), topic, p.mirrored[topic]))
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
	if match := copyRejection.FindStringSubmatch(rejection.Error()); match != nil {
		p.mirrored[match[1]] = cmp.Or(match[2], metadata.RestoreMirror)
	}
}
