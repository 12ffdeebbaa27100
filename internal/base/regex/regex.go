// Package regex compiles and matches the regular expressions that clients supply, at a bounded cost (decision 0057).
package regex

import (
	"errors"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Limits on a pattern. Together they keep the cost of compiling it linear in its length, and that of a match linear in
// both lengths. Kafka has none.
const (
	// maxPatternExpansion is how many instructions counted repetitions may add. "[a-z]{1,249}" takes 500.
	maxPatternExpansion = 4096
	// maxUnicodeItems limits the items that take milliseconds or kilobytes to parse; see countUnicodeItems.
	maxUnicodeItems = 32
	// maxStepsPerItem limits a match to this many steps for each instruction and each byte of text. No topic name is long
	// enough to reach it.
	maxStepsPerItem = 256
)

// Pattern is a client-supplied regular expression (RE2) that must match a whole string. It is safe for concurrent use.
//
// Package regexp cannot run it safely. Its memory grows with the product of the program's size and the number of
// groups, it cannot be interrupted, and it matches a whole string only if the expression is wrapped in anchors, which
// can alter its meaning: an unterminated \Q would quote the closing anchor, and "a)|(b" would become valid.
type Pattern struct{ prog *syntax.Prog }

// Compile compiles an expression. The error is a *syntax.Error; see also IsTooLarge.
func Compile(expr string) (*Pattern, error) {
	tooLarge := &syntax.Error{Code: syntax.ErrLarge, Expr: expr}
	if countUnicodeItems(expr) > maxUnicodeItems {
		return nil, tooLarge
	}
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if countInstructions(re) > 2*len(expr)+maxPatternExpansion {
		return nil, tooLarge
	}
	prog, err := syntax.Compile(re.Simplify())
	if err != nil {
		return nil, err
	}
	return &Pattern{prog}, nil
}

// IsTooLarge reports whether an expression was rejected for its size.
func IsTooLarge(err error) bool {
	var e *syntax.Error
	return errors.As(err, &e) && e.Code == syntax.ErrLarge
}

// countUnicodeItems returns an upper bound on the Unicode classes in an expression, each of which the parser copies,
// and on the ranges that end beyond Latin-1, in which it folds the case of every character.
func countUnicodeItems(expr string) int {
	n := strings.Count(expr, `\p`) + strings.Count(expr, `\P`) + strings.Count(expr, `-\x{`)
	if !strings.Contains(expr, "[") {
		return n
	}
	for i := 1; i < len(expr); i++ {
		if expr[i-1] == '-' && expr[i] >= utf8.RuneSelf {
			n++
		}
	}
	return n
}

// countInstructions estimates the size of an expression's program without building it. The parser has already limited
// the result to a few million.
func countInstructions(re *syntax.Regexp) int {
	n := 0
	for _, sub := range re.Sub {
		n += countInstructions(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpConcat:
		return n
	case syntax.OpAlternate:
		return n + len(re.Sub) - 1
	case syntax.OpCapture:
		return n + 2
	case syntax.OpRepeat:
		return (n + 1) * max(re.Min, re.Max, 1)
	}
	return n + 1
}

// Matches reports whether the pattern matches all of text. Use a Matcher for many texts.
func (p *Pattern) Matches(text string) bool { return p.NewMatcher(nil).Matches(text) }

// A Matcher matches texts against one pattern by simulating its automaton. It is not safe for concurrent use.
type Matcher struct {
	prog *syntax.Prog
	done <-chan struct{}

	tooCostly bool
	stepsLeft int // for the current text

	position uint64   // counts the positions of all texts
	visited  []uint64 // by instruction: the last position that reached it
	pending  []uint32 // instructions to follow at the current position
	waiting  []uint32 // instructions that consume a character or accept
}

// NewMatcher returns a Matcher that gives up once done, which may be nil, is closed, or a text is too costly.
func (p *Pattern) NewMatcher(done <-chan struct{}) *Matcher {
	return &Matcher{prog: p.prog, done: done, visited: make([]uint64, len(p.prog.Inst))}
}

// Err returns an error for which IsTooLarge is true if the Matcher gave up on a text because of its cost.
func (m *Matcher) Err() error {
	if m.tooCostly {
		return &syntax.Error{Code: syntax.ErrLarge, Expr: "too costly to match"}
	}
	return nil
}

// Matches reports whether the pattern matches all of text. It returns false if the Matcher has given up.
func (m *Matcher) Matches(text string) bool {
	m.stepsLeft = maxStepsPerItem * (len(m.prog.Inst) + len(text))
	m.pending = append(m.pending[:0], uint32(m.prog.Start))
	previous := rune(-1)
	for _, r := range text {
		select {
		case <-m.done:
			return false
		default:
		}
		if m.tooCostly || m.stepsLeft < 0 {
			m.tooCostly = true
			return false
		}
		m.follow(syntax.EmptyOpContext(previous, r))
		for _, pc := range m.waiting {
			if inst := &m.prog.Inst[pc]; inst.Op != syntax.InstMatch && inst.MatchRune(r) {
				m.pending = append(m.pending, inst.Out)
			}
		}
		if len(m.pending) == 0 {
			return false
		}
		previous = r
	}
	m.follow(syntax.EmptyOpContext(previous, -1))
	for _, pc := range m.waiting {
		if m.prog.Inst[pc].Op == syntax.InstMatch {
			return true
		}
	}
	return false
}

// follow empties pending, and sets waiting to the instructions that it leads to without consuming a character.
// assertions are those that are true between the previous character and the next.
func (m *Matcher) follow(assertions syntax.EmptyOp) {
	m.position++
	m.waiting = m.waiting[:0]
	for len(m.pending) > 0 {
		pc := m.pending[len(m.pending)-1]
		m.pending = m.pending[:len(m.pending)-1]
		if m.visited[pc] == m.position {
			continue
		}
		m.visited[pc] = m.position
		m.stepsLeft--
		switch inst := &m.prog.Inst[pc]; inst.Op {
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			m.pending = append(m.pending, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			m.pending = append(m.pending, inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^assertions == 0 {
				m.pending = append(m.pending, inst.Out)
			}
		default:
			m.waiting = append(m.waiting, pc)
		}
	}
}
