// Package provider implements Kafka's config providers for files (KIP-297), directories (KIP-632) and environment
// variables (KIP-887), with their allowlists (KIP-993). They replace references such as ${env:PASSWORD} in configs.
//
// Unlike in Kafka, a reference that cannot be resolved is an error, so it never becomes a password. Errors never
// contain a resolved value, and a resolved value is not searched for further references.
package provider

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/regex"
	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
)

// The classes of the providers.
const (
	classPrefix    = "org.apache.kafka.common.config.provider."
	fileClass      = classPrefix + "FileConfigProvider"
	directoryClass = classPrefix + "DirectoryConfigProvider"
	envClass       = classPrefix + "EnvVarConfigProvider"
)

// maxFileBytes limits a file that a provider reads.
const maxFileBytes = 8 << 20

// Set holds the providers that a configuration declares. It is safe for concurrent use.
type Set struct {
	byName  map[string]*provider
	environ []string
}

type provider struct {
	class        string
	allowedPaths []string       // clean and absolute; nil allows all
	allowedNames *regex.Pattern // of variables; nil allows all
}

// New returns the providers that values declares. environ holds NAME=value. It fails for a class other than Kafka's
// three, and for an invalid or unknown parameter, which may be a misspelled restriction.
func New(values config.Map, environ []string) (*Set, error) {
	s := &Set{byName: make(map[string]*provider), environ: environ}
	unused := maps.Clone(values)
	for _, name := range config.Providers.In(values) {
		prefix := config.Providers.Name + "." + name + "."
		take := func(suffix string) (value string, isSet bool) {
			value, isSet = values[prefix+suffix]
			delete(unused, prefix+suffix)
			return strings.TrimSpace(value), isSet
		}
		class, _ := take("class")
		p := &provider{class: class}
		var err error
		switch class {
		case "": // as in Kafka, that is harmless unless a value refers to it
			continue
		case fileClass, directoryClass:
			paths, _ := take("param.allowed.paths")
			if p.allowedPaths, err = parseAllowedPaths(paths); err != nil {
				return nil, fmt.Errorf("%sparam.allowed.paths: %w", prefix, err)
			}
		case envClass:
			if pattern, isSet := take("param.allowlist.pattern"); isSet {
				if p.allowedNames, err = regex.Compile(pattern); err != nil {
					return nil, fmt.Errorf("%sparam.allowlist.pattern: %w", prefix, err)
				}
			}
		default:
			return nil, fmt.Errorf("%sclass: Java classes cannot be loaded: use %s, %s or %s", prefix, fileClass,
				directoryClass, envClass)
		}
		s.byName[name] = p
	}
	for _, key := range slices.Sorted(maps.Keys(unused)) {
		if key != config.Providers.Name && config.IsProviderKey(key) {
			return nil, fmt.Errorf("%s is not the class or a parameter of a provider in %s", key, config.Providers.Name)
		}
	}
	return s, nil
}

func parseAllowedPaths(list string) (paths []string, err error) {
	if list == "" {
		return nil, nil
	}
	for path := range strings.SplitSeq(list, ",") {
		path = filepath.Clean(strings.TrimSpace(path))
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("%s is not absolute", path)
		}
		if _, err := os.Stat(path); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// conventionalNames are the usual names of providers. A reference to one is a mistake if none is declared, whereas other
// text of that form may be part of a password.
var conventionalNames = []string{"env", "file", "dir", "directory"}

// Resolve returns a copy of a configuration in which the references to its own providers are replaced. It is for a file
// that the operator wrote, never for a request (CVE-2024-31141). It fails like New, and for a reference that cannot be
// resolved; the error names the key.
func Resolve(values config.Map, environ []string) (config.Map, error) {
	s, err := New(values, environ)
	if err != nil {
		return nil, err
	}
	resolved := maps.Clone(values)
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if config.IsProviderKey(key) {
			continue
		}
		value := config.Reference.ReplaceAllStringFunc(values[key], func(reference string) string {
			m := config.Reference.FindStringSubmatch(reference)
			if len(s.byName) == 0 && !slices.Contains(conventionalNames, m[1]) {
				return reference
			}
			value, err := s.lookUp(m[1], m[2], m[3])
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", key, err))
			}
			return value
		})
		if value != values[key] {
			resolved[key] = trimValue(value)
		}
	}
	return resolved, errors.Join(errs...)
}

// ResolveReference returns the value of a reference to a provider with a conventional name, which needs no declaration:
// ${env:VARIABLE}, ${file:PATH:KEY} or ${dir:PATH:FILE}. Like Resolve, it is for a file that the operator wrote. It
// fails for any other text, and if the reference cannot be resolved.
func ResolveReference(text string, environ []string) (string, error) {
	s := &Set{environ: environ, byName: map[string]*provider{
		"env": {class: envClass}, "file": {class: fileClass}, "dir": {class: directoryClass}, "directory": {class: directoryClass},
	}}
	m := config.Reference.FindStringSubmatch(text)
	if m == nil || m[0] != text || s.byName[m[1]] == nil {
		return "", errors.New("want ${env:VARIABLE}, ${file:PATH:KEY} or ${dir:PATH:FILE}")
	}
	value, err := s.lookUp(m[1], m[2], m[3])
	return trimValue(value), err
}

// trimValue removes surrounding space, because a file often ends in a line break. As in Kafka, a Unicode space is part
// of the value.
func trimValue(value string) string { return strings.Trim(value, " \t\n\v\f\r") }

// RestoreReferences returns a copy of values for writing to a file. Wherever it still has the value that Resolve
// returned for original, the copy has the reference instead of the secret.
func RestoreReferences(values, original, resolved config.Map) config.Map {
	restored := maps.Clone(values)
	for key, value := range values {
		if was, ok := resolved[key]; ok && value == was {
			restored[key] = original[key]
		}
	}
	return restored
}

// ResolveDynamic resolves a secret that a client has set as a dynamic config. A value without a reference to a declared
// provider is returned unchanged.
//
// It fails unless the provider has an allowlist, and unless the reference is the whole value: within a certificate, any
// text would be sent to TLS clients. It also fails if the reference cannot be resolved.
func (s *Set) ResolveDynamic(value string) (string, error) {
	for _, m := range config.Reference.FindAllStringSubmatch(value, -1) {
		switch p := s.byName[m[1]]; {
		case p == nil && !slices.Contains(conventionalNames, m[1]):
			continue
		case m[0] != strings.TrimSpace(value):
			return "", errors.New("in a dynamic config, a reference must be the whole value")
		case p != nil && p.allowedPaths == nil && p.allowedNames == nil:
			return "", fmt.Errorf("a dynamic config can use provider %s only if it has allowed.paths or allowlist.pattern", m[1])
		}
		return s.lookUp(m[1], m[2], m[3])
	}
	return value, nil
}

// lookUp returns the value of a reference. If its provider is not declared, the text may be part of a password, so the
// error does not quote it.
func (s *Set) lookUp(name, path, key string) (string, error) {
	p := s.byName[name]
	switch {
	case p == nil:
		return "", fmt.Errorf("it refers to a provider that is not in %s, or has no class", config.Providers.Name)
	case p.class == envClass && path != "":
		return "", fmt.Errorf("provider %s takes no path: write ${%s:VARIABLE}", name, name)
	case p.class == envClass:
		return p.readVariable(s.environ, key)
	case path == "":
		return "", fmt.Errorf("provider %s needs a path: write ${%s:PATH:KEY}", name, name)
	case p.class == fileClass:
		return p.readProperty(path, key)
	case key != filepath.Base(key) || key == "..":
		return "", fmt.Errorf("%s is not the name of a file in %s", key, path)
	}
	text, err := p.readFile(filepath.Join(path, key))
	return string(text), err
}

func (p *provider) readVariable(environ []string, name string) (string, error) {
	if p.allowedNames != nil && !p.allowedNames.Matches(name) {
		return "", fmt.Errorf("variable %s does not match the provider's allowlist.pattern", name)
	}
	for _, variable := range environ {
		if n, value, _ := strings.Cut(variable, "="); n == name {
			return value, nil
		}
	}
	return "", fmt.Errorf("variable %s is not set", name)
}

func (p *provider) readProperty(path, key string) (string, error) {
	text, err := p.readFile(path)
	if err != nil {
		return "", err
	}
	properties, err := config.ParseUTF8Properties(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	value, ok := properties[key]
	if !ok {
		return "", fmt.Errorf("%s has no property %s", path, key)
	}
	return value, nil
}

// readFile reads a regular file, because a device or a pipe could block forever.
func (p *provider) readFile(path string) ([]byte, error) {
	if p.allowedPaths != nil {
		var err error
		if path, err = p.resolveAllowedPath(path); err != nil {
			return nil, err
		}
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxFileBytes)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return textfile.Decode(io.ReadAll(io.LimitReader(f, maxFileBytes)))
}

// resolveAllowedPath returns path without symbolic links, if both forms are within the allowed paths. Its only error is
// the same for a missing file, so it reveals nothing about the files outside them.
func (p *provider) resolveAllowedPath(path string) (string, error) {
	path = filepath.Clean(path)
	errNotAllowed := fmt.Errorf("%s does not exist or is not within the provider's allowed.paths", path)
	if !slices.ContainsFunc(p.allowedPaths, func(allowed string) bool { return isWithin(path, allowed) }) {
		return "", errNotAllowed
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", errNotAllowed
	}
	for _, allowed := range p.allowedPaths {
		if root, err := filepath.EvalSymlinks(allowed); err == nil && isWithin(target, root) {
			return target, nil
		}
	}
	return "", errNotAllowed
}

func isWithin(path, root string) bool {
	relative, err := filepath.Rel(root, path)
	return err == nil && filepath.IsLocal(relative)
}
