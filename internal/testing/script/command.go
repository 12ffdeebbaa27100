package script

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Command is one script line split into words. Its methods panic on a malformed word, so a broken script fails the
// test.
type Command struct {
	Name string
	// Words holds all words after the name, in order. Two quotes ("") denote an empty word.
	Words []string
	// Args holds the words that are not key=value.
	Args []string
	// Options holds the key=value words.
	Options map[string]string
}

// ParseCommand parses a non-empty line.
func ParseCommand(line string) Command {
	words := strings.Fields(line)
	c := Command{Name: words[0], Words: words[1:], Options: make(map[string]string)}
	for i, w := range c.Words {
		if w == `""` {
			c.Words[i], w = "", ""
		}
		if k, v, ok := strings.Cut(w, "="); ok {
			c.Options[k] = v
		} else {
			c.Args = append(c.Args, w)
		}
	}
	return c
}

// Arg returns the argument at index i, or "" if there is none.
func (c Command) Arg(i int) string {
	if i < len(c.Args) {
		return c.Args[i]
	}
	return ""
}

// Has reports whether word is present as an argument or an option key.
func (c Command) Has(word string) bool {
	_, option := c.Options[word]
	return option || slices.Contains(c.Args, word)
}

// Int returns an integer option, or def if it is absent.
func (c Command) Int(key string, def int64) int64 {
	v, ok := c.Options[key]
	if !ok {
		return def
	}
	return c.number(v)
}

// IntArg returns the argument at index i as an integer, or 0 if there is none.
func (c Command) IntArg(i int) int64 {
	if i >= len(c.Args) {
		return 0
	}
	return c.number(c.Args[i])
}

func (c Command) number(w string) int64 {
	n, err := strconv.ParseInt(w, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("script: %s: %v", c.Name, err))
	}
	return n
}

// Duration returns a duration option, or def if it is absent.
func (c Command) Duration(key string, def time.Duration) time.Duration {
	v, ok := c.Options[key]
	if !ok {
		return def
	}
	return ParseDuration(v)
}

// Null returns an option's value, or nil if it is absent.
func (c Command) Null(key string) *string {
	if v, ok := c.Options[key]; ok {
		return &v
	}
	return nil
}

// ParseDuration parses a duration such as 5s.
func ParseDuration(w string) time.Duration {
	d, err := time.ParseDuration(w)
	if err != nil {
		panic("script: " + err.Error())
	}
	return d
}
