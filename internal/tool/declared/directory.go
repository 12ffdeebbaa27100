package declared

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
)

// ParseDirectory is like Parse for the .yaml and .yml files in and below a directory, as if they were one file in the order of their paths.
// It skips the names that begin with a dot. It fails if there is no such file, and names the file of each mistake.
func ParseDirectory(dir string, environ []string) (*Resources, error) {
	paths, err := listFiles(dir)
	if err != nil {
		return nil, err
	}
	var merged File
	var errs []error
	pathByScope := make(map[bool]string) // by Scope.isWholeCluster
	for _, path := range paths {
		f, err := readPart(path, environ)
		if err == nil {
			pathByScope[f.isWholeCluster()] = path
			err = merged.merge(f)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
	}
	if len(pathByScope) > 1 {
		errs = append(errs, fmt.Errorf("%s has only_topics and %s has not, so it is unclear whether the directory describes the whole cluster: "+
			"remove the line, or add it to every file", pathByScope[false], pathByScope[true]))
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return merged.resolve("", resolveIn(environ))
}

// listFiles rejects a link to a directory. Skipping it would make its resources undeclared, and following it could loop.
func listFiles(dir string) (paths []string, _ error) {
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		path, isHidden := filepath.Join(dir, name), name != "." && strings.HasPrefix(filepath.Base(name), ".")
		switch extension := strings.ToLower(filepath.Ext(name)); {
		case err != nil:
			return err
		case isHidden && entry.IsDir():
			return fs.SkipDir
		case isHidden, entry.IsDir():
		case extension == ".yaml", extension == ".yml":
			paths = append(paths, path)
		case entry.Type()&fs.ModeSymlink != 0:
			if target, err := os.Stat(path); err == nil && target.IsDir() {
				return fmt.Errorf("%s is a link to a directory: link its files instead", path)
			}
		}
		return nil
	})
	if err == nil && len(paths) == 0 {
		err = errors.New("it has no .yaml or .yml file")
	}
	return paths, err
}

// readPart returns a file that is valid by itself, with paths of schemas that do not depend on its directory.
func readPart(path string, environ []string) (*File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	f, err := decode(text)
	if err != nil {
		return nil, err
	}
	for i, s := range f.Schemas {
		if s.File != "" && !filepath.IsAbs(s.File) {
			f.Schemas[i].File = filepath.Join(filepath.Dir(path), s.File)
		}
	}
	_, err = f.resolve("", resolveIn(environ))
	return f, err
}

// merge adds the entries of another file. It fails if the two disagree about the registry's level.
func (f *File) merge(other *File) error {
	if other.Compatibility != "" {
		if f.Compatibility != "" && !strings.EqualFold(f.Compatibility, other.Compatibility) {
			return fmt.Errorf("an earlier file sets schema_compatibility to %s", f.Compatibility)
		}
		f.Compatibility = other.Compatibility
	}
	f.OnlyTopics, f.IgnoredTopics = append(f.OnlyTopics, other.OnlyTopics...), append(f.IgnoredTopics, other.IgnoredTopics...)
	f.Topics, f.Schemas, f.Users = append(f.Topics, other.Topics...), append(f.Schemas, other.Schemas...), append(f.Users, other.Users...)
	f.ACLs, f.Quotas = appendSection(f.ACLs, other.ACLs), appendSection(f.Quotas, other.Quotas)
	return nil
}

// appendSection keeps the difference between an empty section and a missing one.
func appendSection[T any](section, other []T) []T {
	if section == nil {
		return other
	}
	return append(section, other...)
}
