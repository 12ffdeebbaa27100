package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
)

// profile holds the settings of a krb5.conf file. A key is the path of a setting, with spaces between its parts, such as
// "libdefaults default_realm" or "realms EXAMPLE.COM kdc". The values are in the order of their lines.
//
// The library has a parser too. That parser ignores includes, and fails on settings that Linux distributions ship.
type profile map[string][]string

// maxIncludeDepth ends the recursion of a file that includes itself.
const maxIncludeDepth = 8

// first returns the value of a setting, or "". As in MIT Kerberos and Java, the first of several values applies.
func (p profile) first(key string) string {
	if len(p[key]) == 0 {
		return ""
	}
	return p[key][0]
}

// readFile adds the settings of a file, and of the files that it includes. depth is the number of includes that led to the file.
func (p profile) readFile(path string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s includes itself", path)
	}
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	var enclosing []string // the section, followed by the names of the open blocks
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(strings.ReplaceAll(line, "\t", " "), " #") // a comment at the end of the line
		line = strings.TrimSpace(line)
		directive, argument, _ := strings.Cut(line, " ")
		name, value, isSetting := strings.Cut(line, "=")
		name, value = strings.TrimRight(name, " *"), strings.TrimSpace(value)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case directive == "include":
			err = p.readFile(strings.TrimSpace(argument), depth+1)
		case directive == "includedir":
			err = p.readDirectory(strings.TrimSpace(argument), depth+1)
		case line[0] == '[':
			section, _, _ := strings.Cut(line[1:], "]")
			enclosing = []string{strings.ToLower(strings.TrimSpace(section))} // Java ignores the letter case of a section.
		case len(enclosing) == 0: // MIT Kerberos ignores the text before the first section.
		case line[0] == '}' && len(enclosing) > 1:
			enclosing = enclosing[:len(enclosing)-1]
		case line == "{" && len(enclosing) > 1: // The previous line has named this block.
		case isSetting && (value == "{" || value == "" && enclosing[0] == "realms" && len(enclosing) == 1):
			enclosing = append(enclosing, name)
		case isSetting:
			key := strings.Join(enclosing, " ") + " " + name
			p[key] = append(p[key], strings.Trim(value, `"`))
		default:
			err = fmt.Errorf("%q is neither a section nor of the form name = value", line)
		}
		if err != nil {
			return fmt.Errorf("%s, line %d: %w", path, i+1, err)
		}
	}
	return nil
}

// readDirectory adds the settings of the files in a directory. As in MIT Kerberos, it skips names such as those of backups.
func (p profile) readDirectory(dir string, depth int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	includedName := regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	for _, entry := range entries {
		if entry.IsDir() || !includedName.MatchString(entry.Name()) {
			continue
		}
		if err := p.readFile(filepath.Join(dir, entry.Name()), depth); err != nil {
			return err
		}
	}
	return nil
}
