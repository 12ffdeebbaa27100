package acl

import (
	"slices"
	"strings"
)

// tree is a node of an immutable radix tree that maps strings to *V. nil is the empty tree. An update copies only the
// path to its key.
type tree[V any] struct {
	label    string // the part of the key between the parent and this node
	value    *V     // nil if no key ends here
	initials string // the first byte of each child's label
	children []*tree[V]
}

// child returns the child whose label starts with b, or nil.
func (t *tree[V]) child(b byte) *tree[V] {
	for i := range len(t.initials) {
		if t.initials[i] == b {
			return t.children[i]
		}
	}
	return nil
}

// get returns the value of a key, or nil.
func (t *tree[V]) get(key string) *V {
	for t != nil && strings.HasPrefix(key, t.label) {
		if key = key[len(t.label):]; key == "" {
			return t.value
		}
		t = t.child(key[0])
	}
	return nil
}

// prefixes yields the values of the keys that are prefixes of key, shortest first.
func (t *tree[V]) prefixes(key string, yield func(*V) bool) {
	for t != nil && strings.HasPrefix(key, t.label) {
		if t.value != nil && !yield(t.value) {
			return
		}
		if key = key[len(t.label):]; key == "" {
			return
		}
		t = t.child(key[0])
	}
}

// contains reports whether any value satisfies match.
func (t *tree[V]) contains(match func(*V) bool) bool {
	if t == nil {
		return false
	}
	if t.value != nil && match(t.value) {
		return true
	}
	for _, c := range t.children {
		if c.contains(match) {
			return true
		}
	}
	return false
}

// update returns a tree in which the value of key is replaced by change(value). nil stands for a missing key.
func (t *tree[V]) update(key string, change func(*V) *V) *tree[V] {
	if t == nil {
		return (&tree[V]{label: key, value: change(nil)}).compact()
	}
	shared := 0
	for shared < min(len(key), len(t.label)) && key[shared] == t.label[shared] {
		shared++
	}
	next := *t
	if shared < len(t.label) {
		lower := *t
		lower.label = t.label[shared:]
		next = tree[V]{label: t.label[:shared], initials: lower.label[:1], children: []*tree[V]{&lower}}
	}
	if key = key[shared:]; key == "" {
		next.value = change(next.value)
		return next.compact()
	}
	child := next.child(key[0]).update(key, change)
	next.children = slices.Clone(next.children)
	switch i := strings.IndexByte(next.initials, key[0]); {
	case i < 0 && child != nil:
		next.initials, next.children = next.initials+key[:1], append(next.children, child)
	case child != nil:
		next.children[i] = child
	case i >= 0:
		next.initials, next.children = next.initials[:i]+next.initials[i+1:], slices.Delete(next.children, i, i+1)
	}
	return next.compact()
}

// compact removes a node that has neither a value nor a branch.
func (t *tree[V]) compact() *tree[V] {
	switch {
	case t.value != nil || len(t.children) > 1:
		return t
	case len(t.children) == 0:
		return nil
	}
	merged := *t.children[0]
	merged.label = t.label + merged.label
	return &merged
}
