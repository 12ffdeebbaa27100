package regex

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

var (
	patternToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP]\{\w+\}|\\.|\[:\^?[a-z]+:\]|\[\^?\]?|&&|.`)
	posixClass   = regexp.MustCompile(`^\\([pP])\{(Lower|Upper|ASCII|Alpha|Digit|Alnum|Punct|Graph|Print|Blank|Cntrl|XDigit|Space)\}$`)
	javaEscape   = regexp.MustCompile(`^\\[hHNRVX]$`)
)

// TranslateJava converts Java's POSIX classes, and rejects syntax that would compile with another meaning.
func TranslateJava(java string) (string, error) {
	var b strings.Builder
	inClass := false
	for _, token := range patternToken.FindAllString(java, -1) {
		opensClass := token[0] == '[' && !strings.HasPrefix(token, "[:")
		switch posix := posixClass.FindStringSubmatch(token); {
		case inClass && (opensClass || token == "&&"):
			return "", errors.New("nested character classes and && are not supported: list the characters in one class")
		case javaEscape.MatchString(token):
			return "", fmt.Errorf("%s is not supported: list the characters in a class", token)
		case opensClass || token == "]":
			inClass = opensClass
		case posix != nil:
			name := strings.ToLower(posix[2])
			if posix[1] == "P" {
				name = "^" + name
			}
			token = "[:" + name + ":]"
			if !inClass {
				token = "[" + token + "]"
			}
		}
		b.WriteString(token)
	}
	return b.String(), nil
}
