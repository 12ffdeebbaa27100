package textfile

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"
)

func TestEncodings(t *testing.T) {
	for name, tc := range map[string]struct{ file, want string }{
		"empty":             {"", ""},
		"one byte":          {"k", "k"},
		"UTF-8":             {"k=é\r\n", "k=é\r\n"},
		"Latin-1":           {"k=\xe9\n", "k=\xe9\n"},
		"Java keystore":     {"\xfe\xed\xfe\xed\x00", "\xfe\xed\xfe\xed\x00"},
		"UTF-8 with a mark": {"\ufeffk=é\n", "k=é\n"},
		"only a mark":       {"\ufeff", ""},
		"UTF-16LE":          {"\xff\xfek\x00=\x00\xe9\x00\n\x00", "k=é\n"},
		"UTF-16BE":          {"\xfe\xff\x00k\x00=\x00\xe9\x00\n", "k=é\n"},
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(tc.file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path); err != nil || string(got) != tc.want {
			t.Errorf("%s: Read returned %q, %v; want %q", name, got, err, tc.want)
		}
		slow := iotest.OneByteReader(bytes.NewReader([]byte(tc.file)))
		if got, err := io.ReadAll(NewReader(slow)); err != nil || string(got) != tc.want {
			t.Errorf("%s: NewReader returned %q, %v; want %q", name, got, err, tc.want)
		}
	}
}

func TestMissingFile(t *testing.T) {
	if _, err := Read(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want fs.ErrNotExist", err)
	}
}
