package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Limits on a filter, which bound the cost of Filter.Match.
const (
	maxFilterBytes = 1024
	maxConditions  = 8
)

// The tokens of a filter. Each is matched at the start of the remaining text.
var (
	nameToken     = regexp.MustCompile(`^[^\s".\[\]=!~<>()]+`)
	wordToken     = regexp.MustCompile(`^[^\s"'=!~<>()][^\s"]*`)
	quotedToken   = regexp.MustCompile(`^"([^"\\]|\\.)*"`)
	indexToken    = regexp.MustCompile(`^\[(\*|\d{1,9})\]`)
	operatorToken = regexp.MustCompile(`^(==?|!=|!?~|<=?|>=?)`)
	dotToken      = regexp.MustCompile(`^\.`)
	spaceToken    = regexp.MustCompile(`^\s+`)
)

// ParseFilter parses a filter such as
//
//	key = 42 and header.source ~ web or value.items[*].price >= 9.5
//
// with this grammar, in which a name or a literal is a word or a JSON string:
//
//	filter    = [condition {("and" | "or") condition}]
//	condition = ("key" | "value" | "header." name) {"." name | "[" index "]" | "[*]"} [operator literal]
//	operator  = "=" | "!=" | "~" | "!~" | "<" | "<=" | ">" | ">="
//
// "and" binds more tightly than "or". ~ means "contains, in any case", and a condition without an operator means that the
// field exists. An unquoted number is compared numerically, an unquoted null equals only null, and any other literal is
// compared with the field's text. An empty filter matches every record.
//
// It fails for more than 1,024 bytes or 8 conditions, and for a syntax error, whose position the error gives.
func ParseFilter(text string) (*Filter, error) {
	if len(text) > maxFilterBytes {
		return nil, fmt.Errorf("the filter is longer than %d bytes", maxFilterBytes)
	}
	p := filterParser{rest: text}
	f, err := p.parseFilter()
	if err != nil {
		parsed := text[:len(text)-len(p.rest)]
		return nil, fmt.Errorf("the filter is invalid at character %d: %w", utf8.RuneCountInString(parsed)+1, err)
	}
	return f, nil
}

// filterParser consumes the text of a filter. After an error, rest starts at the offending token.
type filterParser struct{ rest string }

// take consumes and returns a token, or returns "" if the text does not start with one.
func (p *filterParser) take(token *regexp.Regexp) string {
	text := token.FindString(p.rest)
	p.rest = p.rest[len(text):]
	return text
}

// takeKeyword consumes a name if it is the given keyword, in any case.
func (p *filterParser) takeKeyword(keyword string) bool {
	found := strings.EqualFold(nameToken.FindString(p.rest), keyword)
	if found {
		p.take(nameToken)
	}
	return found
}

func (p *filterParser) parseFilter() (*Filter, error) {
	f := new(Filter)
	p.take(spaceToken)
	for count := 0; p.rest != ""; count++ {
		switch {
		case count == maxConditions:
			return nil, fmt.Errorf("it has more than %d conditions", maxConditions)
		case count == 0 || p.takeKeyword("or"):
			f.alternatives = append(f.alternatives, nil)
		case !p.takeKeyword("and"):
			return nil, errors.New(`want an operator, "and" or "or"; quote text that has spaces`)
		}
		p.take(spaceToken)
		c, err := p.parseCondition()
		if err != nil {
			return nil, err
		}
		last := len(f.alternatives) - 1
		f.alternatives[last] = append(f.alternatives[last], c)
		p.take(spaceToken)
	}
	return f, nil
}

func (p *filterParser) parseCondition() (c condition, err error) {
	if c.part, c.header, err = p.parsePart(); err != nil {
		return c, err
	}
	if c.path, err = p.parsePath(); err != nil {
		return c, err
	}
	p.take(spaceToken)
	c.operator, c.negated = strings.CutPrefix(p.take(operatorToken), "!")
	if c.operator == "" {
		return c, nil
	}
	if c.operator == "==" {
		c.operator = "="
	}
	p.take(spaceToken)
	c.literal, err = p.parseLiteral()
	if c.operator == "~" {
		c.literal.text = bytes.ToLower(c.literal.text)
	}
	return c, err
}

func (p *filterParser) parsePart() (part recordPart, header string, err error) {
	switch {
	case p.takeKeyword(string(partKey)):
		return partKey, "", nil
	case p.takeKeyword(string(partValue)):
		return partValue, "", nil
	case p.takeKeyword(string(partHeader)) && p.take(dotToken) != "":
		header, err = p.parseText(nameToken, "a name")
		return partHeader, header, err
	}
	return "", "", errors.New("want key, value or header.NAME")
}

func (p *filterParser) parsePath() ([]step, error) {
	var path []step
	for {
		switch index := p.take(indexToken); {
		case index == "[*]":
			path = append(path, step{isElement: true, index: anyIndex})
		case index != "":
			n, _ := strconv.Atoi(strings.Trim(index, "[]")) // at most nine digits
			path = append(path, step{isElement: true, index: n})
		case p.take(dotToken) != "":
			name, err := p.parseText(nameToken, "a name")
			if err != nil {
				return nil, err
			}
			path = append(path, step{name: name})
		default:
			return path, nil
		}
	}
}

func (p *filterParser) parseLiteral() (literal, error) {
	quoted := strings.HasPrefix(p.rest, `"`)
	text, err := p.parseText(wordToken, "a word, a number or text in double quotes")
	l := literal{text: []byte(text)}
	if !quoted {
		l.number = parseNumber(l.text)
		l.isNull = text == "null"
	}
	if l.number != nil {
		l.nearest, _ = l.number.Float64()
	}
	l.spellings = l.listSpellings()
	return l, err
}

// listSpellings returns the value of literal.spellings. Each notation of a number has the same significant digits, perhaps around a point.
func (l *literal) listSpellings() [][]byte {
	switch {
	case l.isNull:
		return nil
	case l.number == nil:
		return [][]byte{l.text}
	}
	mantissa, _, _ := bytes.Cut(bytes.ToLower(l.text), []byte("e"))
	digits := bytes.Trim(bytes.Replace(mantissa, []byte("."), nil, 1), "-0")
	spellings := [][]byte{digits}
	for i := 1; i < len(digits); i++ {
		spellings = append(spellings, slices.Concat(digits[:i], []byte("."), digits[i:]))
	}
	return spellings
}

// parseText consumes a JSON string or an unquoted token. description names it in the error.
func (p *filterParser) parseText(unquoted *regexp.Regexp, description string) (string, error) {
	if text := p.take(unquoted); text != "" {
		return text, nil
	}
	var text string
	if err := json.Unmarshal([]byte(quotedToken.FindString(p.rest)), &text); err != nil {
		return "", errors.New("want " + description)
	}
	p.take(quotedToken)
	return text, nil
}
