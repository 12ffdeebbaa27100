package config

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// Input is where a broker's static configuration comes from, the weakest first.
type Input struct {
	File      []byte   // of server.properties' format; nil for none
	FileName  string   // for messages
	Environ   []string // NAME=value; JOCKO_LOG_DIRS is log.dirs
	Overrides []string // key=value, of --override
	Flags     []Flag   // flags of their own, such as --port
}

// Flag is a key that the command line sets by a flag of its own.
type Flag struct {
	Name  string // for messages: --port
	Key   string
	Value string
	// Instead are keys that say the same in other words. --override may not set them beside the
	// flag; what a file or a variable says loses its effect, and a notice names it.
	Instead []string
}

// CommandLineError is a mistake in Overrides or Flags, not in the file or the environment.
type CommandLineError struct{ err error }

func (e *CommandLineError) Error() string { return e.err.Error() }
func (e *CommandLineError) Unwrap() error { return e.err }

func commandLinef(format string, args ...any) error {
	return &CommandLineError{fmt.Errorf(format, args...)}
}

// Notice is a key that was set and has no effect, or none that is known.
type Notice struct {
	Key  string // "" for a file that sets nothing
	From string // what set it
	Text string // why it has no effect
}

// envPrefix begins the names of variables that are configs.
const envPrefix = "JOCKO_"

// Load reads a static configuration: the file, over it the environment, over that the overrides and
// flags. The notices name, in the order of their keys, what was set without effect. The error names
// every key that is refused, with its value and what is allowed.
func Load(in Input) (Map, []Notice, error) {
	s := settings{values: make(Map), from: make(map[string]string)}
	if err := s.file(in.File, in.FileName); err != nil {
		return nil, nil, err
	}
	for _, v := range in.Environ {
		if name, value, ok := strings.Cut(v, "="); ok && strings.HasPrefix(name, envPrefix) {
			s.set(envKey(name), value, name)
		}
	}
	for _, o := range in.Overrides {
		if err := s.override(o); err != nil {
			return nil, nil, err
		}
	}
	for _, f := range in.Flags {
		if err := s.flag(f); err != nil {
			return nil, nil, err
		}
	}
	notices, err := checkSettings(s.values, s.from)
	return s.values, append(s.notices, notices...), err
}

// settings are what was set so far, each by its strongest source.
type settings struct {
	values  Map
	from    map[string]string // key -> what set it
	notices []Notice
}

func (s *settings) set(key, value, source string) { s.values[key], s.from[key] = value, source }

func (s *settings) file(text []byte, name string) error {
	file, err := ParseProperties(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := checkFile(file, name); err != nil {
		return err
	}
	if len(file) == 0 && name != "" {
		s.notices = append(s.notices, Notice{From: name, Text: "It sets nothing."})
	}
	for key, value := range file {
		s.set(key, value, name)
	}
	return nil
}

// overrideFlag is what set a key, in messages, where --override did.
const overrideFlag = "--override"

func (s *settings) override(o string) error {
	key, value, ok := strings.Cut(o, "=")
	if !ok || key == "" {
		return commandLinef("%s %s: want key=value", overrideFlag, o)
	}
	if !isKnown(key) {
		return commandLinef("%s %s: %s%s", overrideFlag, o, unknownKey(key), didYouMean(key))
	}
	s.set(key, value, overrideFlag)
	return nil
}

func (s *settings) flag(f Flag) error {
	for _, key := range append([]string{f.Key}, f.Instead...) {
		if s.from[key] == overrideFlag {
			return commandLinef("%s and %s %s say the same: give one of them", f.Name, overrideFlag,
				key)
		}
	}
	for _, key := range f.Instead {
		if source, ok := s.from[key]; ok {
			s.notices = append(s.notices, Notice{key, source, f.Name + " goes over it."})
			delete(s.values, key)
			delete(s.from, key)
		}
	}
	s.set(f.Key, f.Value, f.Name)
	return nil
}

func envKey(name string) string {
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, envPrefix)), "_", ".")
}

// checkSettings looks at every value that was set, and at those that must fit together.
func checkSettings(values Map, from map[string]string) ([]Notice, error) {
	var notices []Notice
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		notice, err := checkOne(name, values[name])
		if err != nil {
			errs = append(errs, setBy(err, from[name]))
		}
		if notice != "" {
			notices = append(notices, Notice{Key: name, From: from[name], Text: notice})
		}
	}
	if len(errs) == 0 {
		_, err := ParseEndpoints(values)
		errs = append(errs, err, checkNodeID(values), checkLogDirs(values),
			checkInterBroker(values), checkRelations(values), checkCluster(values))
	}
	return notices, errors.Join(errs...)
}

// setBy adds to the refusal of a key what set it.
func setBy(err error, source string) error {
	err = fmt.Errorf("%w (set by %s)", err, source)
	if strings.HasPrefix(source, "--") {
		return &CommandLineError{err}
	}
	return err
}

// checkValue validates one broker config in isolation, static or dynamic. Unknown keys pass.
func checkValue(name, value string) error {
	if why := refusedNames(name); why != "" {
		return fmt.Errorf("%s is set, but this version can't honour it: %s", name, why)
	}
	k := Brokers.Get(name)
	if k == nil {
		return nil
	}
	if k.Status == Refused && strings.TrimSpace(value) != k.Default {
		return fmt.Errorf("%s is set, but this version can't honour it: %s", name, k.Why)
	}
	if err := k.Check(value); err != nil && !(k.Null && value == "" && !k.Type.isNumber()) {
		return err
	}
	return nil
}

func checkOne(name, value string) (notice string, err error) {
	if err := checkValue(name, value); err != nil {
		return "", err
	}
	k := Brokers.Get(name)
	if k == nil {
		return unknownKey(name) + didYouMean(name), nil
	}
	if k.Status == Unsupported || k.Status == NotNeeded {
		return k.Why, nil
	}
	return "", nil
}

// OursIn lists the keys in a broker's configuration that Apache Kafka doesn't have, by name.
func OursIn(m Map) (keys []string) {
	for k := range Brokers.All() {
		if k.Ours && k.IsSet(m) {
			keys = append(keys, k.Name)
		}
	}
	return keys
}

// isKnown tells whether a key has a meaning, be it that it is refused.
func isKnown(name string) bool {
	return Brokers.Get(name) != nil || refusedNames(name) != "" ||
		strings.HasPrefix(name, "listener.name.")
}

// refusedNames says why a key that Kafka doesn't declare for brokers is refused, "" where it isn't.
func refusedNames(name string) string {
	switch {
	case name == "super.users", name == "allow.everyone.if.no.acl.found":
		return "There is no authorizer in this version, and without it every client may do everything."
	case strings.HasPrefix(name, "listener.name.") && (strings.Contains(name, ".sasl.") ||
		strings.Contains(name, ".ssl.") ||
		strings.HasSuffix(name, ".principal.builder.class")):
		return noSecurity
	case name == "zookeeper.connect":
		return "It names a cluster of Apache Kafka's, which isn't joined. See docs/migrating.md."
	}
	return ""
}

// checkFile refuses a file in which no key is known: it is the configuration of something else.
func checkFile(file Map, name string) error {
	for key := range file {
		if isKnown(key) {
			return nil
		}
	}
	if len(file) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(file)))
	return fmt.Errorf("%s: none of its %d keys is a broker's, such as %s%s", name, len(file), first,
		didYouMean(first))
}

// didYouMean names the known key that is nearest to one that isn't. Of two as near, the one with as
// many letters is meant: a wrong letter is more likely than one too many.
func didYouMean(name string) string {
	best, least := "", len(name)/4+2
	for k := range Brokers.All() {
		d := distance(name, k.Name)
		likelier := best != "" && len(k.Name) == len(name) && len(best) != len(name)
		if d < least || d == least && likelier {
			best, least = k.Name, d
		}
	}
	if best == "" {
		return ""
	}
	return " Did you mean " + best + "?"
}

// distance is the number of bytes to insert, delete or replace in a to make b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		last := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := last
			if a[i] != b[j] {
				change++
			}
			last = row[j+1]
			row[j+1] = min(change, last+1, row[j]+1)
		}
	}
	return row[len(b)]
}

// unknownKey is what to say of a key that was never declared.
func unknownKey(name string) string {
	if strings.HasPrefix(name, "listener.name.") {
		return "Configs of single listeners are not in this version."
	}
	if Topics.Get(name) != nil {
		return "It is a config of topics; " + brokerWord(Topics.Get(name))
	}
	return "No key of that name is known."
}

func brokerWord(k *Key) string {
	if len(k.Synonyms) == 0 {
		return "no broker key corresponds to it."
	}
	return "the broker's default for it is " + k.Synonyms[0].Name + "."
}

// checkNodeID finds node.id and its older name apart.
func checkNodeID(l Lookup) error {
	if id := BrokerID.In(l); NodeID.IsSet(l) && BrokerID.IsSet(l) && id != NodeID.In(l) {
		return fmt.Errorf("node.id is %d and broker.id is %d: they name the same thing",
			NodeID.In(l), id)
	}
	return nil
}

// checkInterBroker refuses two ways to say how brokers talk to each other.
func checkInterBroker(l Lookup) error {
	if protocol := Brokers.Get("security.inter.broker.protocol"); InterBrokerListenerName.IsSet(
		l) && protocol.IsSet(l) {
		return fmt.Errorf("only one of %s and %s can be set", InterBrokerListenerName.Name,
			protocol.Name)
	}
	return nil
}

// ID is the node's id: node.id, or broker.id where only that is set.
func ID(l Lookup) int32 {
	if id := BrokerID.In(l); !NodeID.IsSet(l) && id >= 0 {
		return int32(id)
	}
	return int32(NodeID.In(l))
}

// Dirs are the log dirs: log.dirs, or log.dir where that isn't set.
func Dirs(l Lookup) []string {
	if dirs := LogDirs.In(l); len(dirs) > 0 {
		return dirs
	}
	return LogDir.In(l)
}

func checkLogDirs(l Lookup) error {
	dirs := Dirs(l)
	if len(dirs) == 0 {
		return errors.New("log.dirs names no directory")
	}
	if slices.Contains(dirs, "") {
		return errors.New("log.dirs has an empty entry")
	}
	for i, dir := range dirs {
		for _, other := range dirs[:i] {
			if filepath.Clean(dir) == filepath.Clean(other) {
				return fmt.Errorf("log.dirs names the directory %s twice, as %s and as %s: "+
					"each must be another one", filepath.Clean(dir), other, dir)
			}
		}
	}
	return nil
}
