// Package textfile reads the text files that users supply, such as configs, passwords, certificates and schemas.
//
// Windows tools begin such a file with a byte order mark, and PowerShell writes UTF-16. A parser would take the mark for a part
// of the first key or password. Every function here removes the mark and converts UTF-16 to UTF-8. Text without a mark is unchanged.
package textfile

import (
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Read returns the text of a file. It fails as os.ReadFile does.
func Read(path string) ([]byte, error) { return Decode(os.ReadFile(path)) }

// Decode returns the text in the result of a function that reads a file. It returns that function's error unchanged.
func Decode(contents []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(newDecoder(), contents)
	return text, err
}

// NewReader returns a reader of the text in r.
func NewReader(r io.Reader) io.Reader { return transform.NewReader(r, newDecoder()) }

func newDecoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }
