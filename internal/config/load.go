package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/redact"
)

// Input holds the sources of a broker's static configuration, in increasing order of precedence.
type Input struct {
	File      []byte    // server.properties contents; nil if there is no file
	FileName  string    // for messages
	Environ   []string  // NAME=value; JOCKO_LOG_DIRS sets log.dirs
	Settings  []Setting // from the variables of Kafka's container images
	Overrides []string  // key=value, from --override
	Flags     []Flag    // dedicated flags, such as --port

	// Resolve, if not nil, returns the values from all sources with their references to config providers replaced.
	Resolve func(values Map) (Map, error)

	// Complete, if not nil, receives the values from all sources before they are validated, and returns further
	// settings. One with an empty value removes its key. It must not modify values.
	Complete func(values Map) ([]Setting, error)
}

// Setting is a value with the name of its source.
type Setting struct{ Key, Value, From string }

// Flag is a key set by a dedicated command-line flag.
type Flag struct {
	Name  string // for messages: --port
	Key   string
	Value string
	// Supersedes lists other keys that the flag replaces. Setting one with --override is an error. A value from the
	// file or the environment is dropped with a Notice.
	Supersedes []string
}

// CommandLineError is an error in Overrides or Flags, as opposed to the file or the environment.
type CommandLineError struct{ err error }

func (e *CommandLineError) Error() string { return e.err.Error() }

// Unwrap returns the underlying error.
func (e *CommandLineError) Unwrap() error { return e.err }

func commandLinef(format string, args ...any) error {
	return &CommandLineError{fmt.Errorf(format, args...)}
}

// Notice reports a key that is set but is unknown or has no effect.
type Notice struct {
	Key  string // "" for a file that sets nothing
	From string // source that set it
	Text string // why it has no effect
}

// envPrefix is the prefix of environment variables that set configs.
const envPrefix = "JOCKO_"

// Load reads a static configuration from the file, the environment, the overrides and the flags, in increasing order
// of precedence. The notices list the keys that have no effect. The error lists every rejected key with its value
// and the allowed values.
func Load(in Input) (Map, []Notice, error) {
	s := settings{values: make(Map), from: make(map[string]string)}
	if err := s.file(in.File, in.FileName); err != nil {
		return nil, nil, err
	}
	for _, v := range in.Environ {
		if name, value, ok := strings.Cut(v, "="); ok && strings.HasPrefix(name, envPrefix) {
			if err := s.variable(envKey(name), value, name); err != nil {
				return nil, nil, err
			}
		}
	}
	for _, v := range in.Settings {
		if from, ok := s.from[v.Key]; ok && from != in.FileName && s.values[v.Key] != v.Value {
			s.notices = append(s.notices, Notice{v.Key, from, v.From + " overrides it."})
		}
		if err := s.variable(v.Key, v.Value, v.From); err != nil {
			return nil, nil, err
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
	if in.Resolve != nil {
		var err error
		if s.values, err = in.Resolve(s.values); err != nil {
			return nil, nil, err
		}
	}
	var derived []Setting
	if in.Complete != nil {
		var err error
		if derived, err = in.Complete(s.values); err != nil {
			return nil, nil, err
		}
	}
	for _, v := range derived {
		s.set(v.Key, v.Value, cmp.Or(v.From, s.from[v.Key]))
		if v.Value == "" {
			delete(s.values, v.Key)
		}
	}
	notices, err := checkSettings(s.values, s.from)
	notices = slices.DeleteFunc(notices, func(n Notice) bool { // The user did not set these keys.
		return slices.ContainsFunc(derived, func(v Setting) bool { return v.Key == n.Key })
	})
	return s.values, append(s.notices, notices...), err
}

// settings accumulates values, keeping for each key the source with the highest precedence.
type settings struct {
	values  Map
	from    map[string]string // key -> source
	notices []Notice
}

func (s *settings) set(key, value, source string) { s.values[key], s.from[key] = value, source }

// EmptyInVariable is how an environment variable gives a protected config an empty value on purpose.
const EmptyInVariable = "none"

// variable sets a key from an environment variable. An empty one is often an accident of a template, so it never lifts a protection.
func (s *settings) variable(key, value, name string) error {
	isEmpty := TrimSpace(value) == ""
	switch {
	case !isEmpty && value != EmptyInVariable, !isLiftedByEmptyValue(key):
		s.set(key, value, name)
	case !isEmpty:
		s.set(key, "", name)
	case s.values[key] != "":
		return fmt.Errorf("%s is empty, which would lift %s, set by %s: remove the variable or, to lift that config, set it to %s",
			name, key, s.from[key], EmptyInVariable)
	}
	return nil
}

func (s *settings) file(text []byte, name string) error {
	file, err := ParseProperties(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := checkFile(file, name); err != nil {
		return err
	}
	if len(file) == 0 && name != "" {
		s.notices = append(s.notices, Notice{From: name, Text: "The file sets no keys."})
	}
	for key, value := range file {
		s.set(key, value, name)
	}
	return nil
}

// overrideFlag is the source name of keys set by --override.
const overrideFlag = "--override"

// redactName hides a supposed key that is more likely a secret, such as a line of a PEM or password file.
func redactName(name string) string {
	if len(name) >= 16 && !strings.Contains(name, ".") && findRespelledKey(name) == nil {
		return redact.Hidden
	}
	return name
}

func (s *settings) override(o string) error {
	key, value, ok := strings.Cut(o, "=")
	if !ok || key == "" {
		return commandLinef("%s %s: want key=value", overrideFlag, redact.MalformedSetting(o))
	}
	if !isKnown(key) {
		shown := key
		if strings.Trim(value, "=") == "" { // the argument may be a secret in Base64, whose padding looks like an empty value
			shown = redactName(key)
		}
		return commandLinef("%s %s: %s%s", overrideFlag, shown, unknownKeyText(key), didYouMean(key))
	}
	s.set(key, value, overrideFlag)
	return nil
}

func (s *settings) flag(f Flag) error {
	for _, key := range append([]string{f.Key}, f.Supersedes...) {
		if s.from[key] == overrideFlag {
			return commandLinef("%s conflicts with %s %s: use only one of them", f.Name, overrideFlag,
				key)
		}
	}
	for _, key := range f.Supersedes {
		if source, ok := s.from[key]; ok {
			s.notices = append(s.notices, Notice{key, source, f.Name + " overrides it."})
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

// checkSettings validates each value, and then the constraints between keys.
func checkSettings(values Map, from map[string]string) ([]Notice, error) {
	var notices []Notice
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		notice, err := checkOne(name, values[name])
		if err != nil {
			errs = append(errs, withSource(err, from[name]))
		}
		if notice != "" {
			notices = append(notices, Notice{Key: redactName(name), From: from[name], Text: notice})
		}
	}
	for _, k := range []List{QuorumVoters, QuorumBootstrapServers} {
		if k.IsSet(values) && ClusterJoin.IsSet(values) {
			notices = append(notices, Notice{k.Name, from[k.Name], "cluster.join overrides it."})
		}
	}
	notices = append(notices, keysOfOtherRole(values, from)...)
	if len(errs) == 0 {
		endpoints, err := ParseEndpoints(values)
		if err == nil {
			notices = append(notices, unusedTLSKeys(values, from, endpoints)...)
			err = checkClientAuthEnforced(values, endpoints)
		}
		errs = append(errs, err, checkListenerPrefixes(values), checkNodeID(values), checkLogDirs(values),
			checkInterBroker(values), checkRelations(values), checkCluster(values))
	}
	for i, err := range errs {
		errs[i] = redact.Error(err)
	}
	return notices, errors.Join(errs...)
}

// withSource adds the source that set a key to its error.
func withSource(err error, source string) error {
	err = fmt.Errorf("%w (set by %s)", err, source)
	if strings.HasPrefix(source, "--") {
		return &CommandLineError{err}
	}
	return err
}

// CheckValue validates one broker config in isolation, static or dynamic. It fails if the value is malformed or out of
// range, or if Jocko rejects the key. Unknown keys pass.
func CheckValue(name, value string) error {
	if reason := rejectionReason(name); reason != "" {
		return fmt.Errorf("%s is set, but is not supported: %s", name, reason)
	}
	k := BrokerKey(name)
	if k == nil {
		return nil
	}
	if k.Status == Rejected && strings.TrimSpace(value) != k.Default {
		return fmt.Errorf("%s is set, but is not supported: %s", name, k.Reason)
	}
	if err := k.Check(value); err != nil && !(k.Null && value == "" && !k.Type.isNumber()) {
		return err
	}
	return nil
}

func checkOne(name, value string) (notice string, err error) {
	if err := CheckValue(name, value); err != nil {
		return "", err
	}
	if err := checkEnforced(name, value); err != nil {
		return "", err
	}
	return NoEffectReason(name), nil
}

// NoEffectReason returns why a broker key has no effect, or "" if it has one.
func NoEffectReason(name string) string {
	switch k := BrokerKey(name); {
	case k == nil:
		return unknownKeyText(name) + didYouMean(name)
	case k.Status == Unsupported || k.Status == NotNeeded:
		return k.Reason
	}
	return ""
}

// JockoOnlyKeys returns the sorted names of the keys set in m that Apache Kafka does not have.
func JockoOnlyKeys(m Map) (keys []string) {
	for k := range Brokers.All() {
		if k.JockoOnly && k.IsSet(m) {
			keys = append(keys, k.Name)
		}
	}
	return keys
}

// isKnown reports whether name is a recognized broker key, including rejected ones.
func isKnown(name string) bool {
	return BrokerKey(name) != nil || rejectionReason(name) != "" ||
		strings.HasPrefix(name, listenerPrefix)
}

// ExplainUnknownBrokerKey returns sentences that say what may have been meant by a name, or "" if it is a broker key.
func ExplainUnknownBrokerKey(name string) string {
	if isKnown(name) {
		return ""
	}
	return unknownKeyText(name) + didYouMean(name)
}

// rejectionReason returns why an undeclared key is rejected, or "" if it is not.
func rejectionReason(name string) string {
	switch {
	case isUnknownListenerSecurityKey(name):
		return "There is no such TLS or SASL config, and ignoring it could leave the listener unprotected."
	case name == "zookeeper.connect":
		return "Jocko does not use ZooKeeper and cannot join an Apache Kafka cluster. To start a new cluster, remove it. " +
			"To keep the data, see docs/manual/migrate.md."
	}
	return ""
}

// checkFile rejects a non-empty file without any known key, which is probably not a broker configuration, and one in
// which the lines of a PEM value have become keys.
func checkFile(file Map, name string) error {
	if _, found := file["-----END"]; found {
		return fmt.Errorf("%s: it has PEM text outside a value; in a value, end each line but the last with a backslash", name)
	}
	for key := range file {
		if isKnown(key) {
			return nil
		}
	}
	if len(file) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(file)))
	return fmt.Errorf("%s: none of its %d keys is a broker config, for example %s%s", name, len(file), redactName(first),
		didYouMean(first))
}

// didYouMean suggests the known key closest to name, or returns "". On a tie it prefers a key of the same length,
// because a wrong letter is more likely than an extra one.
func didYouMean(name string) string {
	if k := findRespelledKey(name); k != nil {
		return " Did you mean " + k.Name + "?"
	}
	name = undoVariableSpelling(name)
	best, minDistance := "", len(name)/4+2
	for k := range Brokers.All() {
		d := editDistance(name, k.Name)
		likelier := best != "" && len(k.Name) == len(name) && len(best) != len(name)
		if d < minDistance || d == minDistance && likelier {
			best, minDistance = k.Name, d
		}
	}
	if best == "" {
		return ""
	}
	return " Did you mean " + best + "?"
}

// undoVariableSpelling turns the name of a container's variable, such as KAFKA_NUM_PARTITIONS, into the form of a key.
func undoVariableSpelling(name string) string {
	for _, prefix := range []string{"KAFKA_CFG_", "KAFKA_", envPrefix} {
		name = strings.TrimPrefix(name, prefix)
	}
	return strings.ReplaceAll(strings.ToLower(name), "_", ".")
}

// findRespelledKey returns the broker key that name spells as a variable, in camel case or with other separators, or nil.
func findRespelledKey(name string) *Key {
	separators := strings.NewReplacer(".", "", "-", "")
	letters := separators.Replace(undoVariableSpelling(name))
	for k := range Brokers.All() {
		if separators.Replace(k.Name) == letters {
			return k
		}
	}
	return nil
}

// editDistance returns the Levenshtein distance between a and b, in bytes.
func editDistance(a, b string) int {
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

// unknownKeyText explains why an undeclared key has no effect.
func unknownKeyText(name string) string {
	if strings.HasPrefix(name, listenerPrefix) {
		return "Only TLS and SASL configs, max.connections and max.connection.creation.rate can be set per listener."
	}
	if Topics.Get(name) != nil {
		return "It is a topic config; " + describeBrokerSynonym(Topics.Get(name))
	}
	return "Unknown key."
}

func describeBrokerSynonym(k *Key) string {
	if len(k.Synonyms) == 0 {
		return "it has no broker equivalent."
	}
	return "its broker equivalent is " + k.Synonyms[0].Name + "."
}

// checkNodeID rejects conflicting values of node.id and broker.id.
func checkNodeID(l Lookup) error {
	if id := BrokerID.In(l); NodeID.IsSet(l) && BrokerID.IsSet(l) && id != NodeID.In(l) {
		return fmt.Errorf("node.id is %d and broker.id is %d: they must be equal",
			NodeID.In(l), id)
	}
	return nil
}

// checkInterBroker rejects setting both the inter-broker listener name and security protocol.
func checkInterBroker(l Lookup) error {
	if protocol := Brokers.Get("security.inter.broker.protocol"); InterBrokerListenerName.IsSet(
		l) && protocol.IsSet(l) {
		return fmt.Errorf("only one of %s and %s can be set", InterBrokerListenerName.Name,
			protocol.Name)
	}
	return nil
}

// ID returns node.id, or broker.id if only that is set.
func ID(l Lookup) int32 {
	if id := BrokerID.In(l); !NodeID.IsSet(l) && id >= 0 {
		return int32(id)
	}
	return int32(NodeID.In(l))
}

// Dirs returns log.dirs, or log.dir if log.dirs is not set, as absolute paths. Those identify them in the protocol.
func Dirs(l Lookup) []string {
	dirs := configuredDirs(l)
	for i, dir := range dirs {
		dirs[i] = absolutePath(dir)
	}
	return dirs
}

// MetadataDir returns the absolute path of metadata.log.dir, or of the first log directory if it is not set.
func MetadataDir(l Lookup) string {
	if dir := MetadataLogDir.In(l); dir != "" {
		return absolutePath(dir)
	}
	return Dirs(l)[0]
}

func absolutePath(path string) string {
	absolute, err := filepath.Abs(path)
	if err != nil { // the working directory is gone, which opening the path will report
		return path
	}
	return absolute
}

func configuredDirs(l Lookup) []string {
	if dirs := LogDirs.In(l); len(dirs) > 0 {
		return dirs
	}
	if dir := MetadataLogDir.In(l); dir != "" && !LogDir.IsSet(l) && RoleOf(l) == ControllerOnly {
		return []string{dir} // Kafka's controllers need no other directory
	}
	return LogDir.In(l)
}

func checkLogDirs(l Lookup) error {
	dirs := configuredDirs(l)
	if len(dirs) == 0 {
		return errors.New("log.dirs is empty")
	}
	if slices.Contains(dirs, "") {
		return errors.New("log.dirs has an empty entry")
	}
	for i, dir := range dirs {
		for _, other := range dirs[:i] {
			if absolutePath(dir) == absolutePath(other) {
				return fmt.Errorf("log.dirs lists directory %s twice, as %s and as %s", filepath.Clean(dir), other, dir)
			}
		}
	}
	return nil
}
