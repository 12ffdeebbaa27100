package vfs

import "io"

// pageSize is the allocation unit of in-memory files, like a file system's block size.
const pageSize = 4096

type page = [pageSize]byte

// zeroPage represents a reserved page that was never written. It is never owned, so it is never modified.
var zeroPage page

// pages is the contents of one in-memory file. Pages are copy-on-write.
//
// Invariants: a nil page is a hole and reads as zeros; bytes at or above size are zero; list may extend beyond size
// if space was preallocated.
type pages struct {
	list  []*page
	owned []bool // owned[i]: no other copy refers to list[i]
	size  int64
}

// copy returns a copy-on-write clone.
func (p *pages) copy() *pages {
	clear(p.owned)
	return &pages{
		list:  append([]*page(nil), p.list...),
		owned: make([]bool, len(p.owned)),
		size:  p.size,
	}
}

func (p *pages) readAt(b []byte, off int64) (int, error) {
	if off >= p.size {
		if len(b) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	}
	var short error
	if int64(len(b)) > p.size-off {
		b = b[:p.size-off]
		short = io.EOF
	}
	for n := 0; n < len(b); {
		i, in := int((off+int64(n))/pageSize), int((off+int64(n))%pageSize)
		if pg := p.page(i); pg != nil {
			n += copy(b[n:], pg[in:])
			continue
		}
		hole := min(len(b)-n, pageSize-in)
		clear(b[n : n+hole])
		n += hole
	}
	return len(b), short
}

func (p *pages) page(i int) *page {
	if i >= len(p.list) {
		return nil
	}
	return p.list[i]
}

// writeAt writes b and returns the number of bytes written. It calls alloc for each new page and stops if that
// fails.
func (p *pages) writeAt(b []byte, off int64, alloc func() bool) int {
	n := 0
	for n < len(b) {
		i, in := int((off+int64(n))/pageSize), int((off+int64(n))%pageSize)
		p.grow(i + 1)
		if p.list[i] == nil && !alloc() {
			break
		}
		n += copy(p.writable(i)[in:], b[n:])
	}
	if n > 0 {
		p.size = max(p.size, off+int64(n))
	}
	return n
}

// reserve allocates the missing pages of a range. It stops and returns false if alloc fails.
func (p *pages) reserve(off, n int64, alloc func() bool) bool {
	first, last := int(off/pageSize), int((off+n-1)/pageSize)
	p.grow(last + 1)
	for i := first; i <= last; i++ {
		if p.list[i] != nil {
			continue
		}
		if !alloc() {
			return false
		}
		p.list[i] = &zeroPage
	}
	return true
}

// truncate sets the size and returns the number of pages freed.
func (p *pages) truncate(size int64) (freed int) {
	keep := int((size + pageSize - 1) / pageSize)
	for i := keep; i < len(p.list); i++ {
		if p.list[i] != nil {
			freed++
		}
	}
	if keep < len(p.list) {
		clear(p.list[keep:])
		p.list, p.owned = p.list[:keep], p.owned[:keep]
	}
	if in := size % pageSize; in != 0 && size < p.size && p.page(keep-1) != nil {
		clear(p.writable(keep - 1)[in:])
	}
	p.size = size
	return freed
}

func (p *pages) grow(n int) {
	if n > len(p.list) {
		p.list = append(p.list, make([]*page, n-len(p.list))...)
		p.owned = append(p.owned, make([]bool, n-len(p.owned))...)
	}
}

func (p *pages) writable(i int) *page {
	if !p.owned[i] {
		own := new(page)
		if p.list[i] != nil {
			*own = *p.list[i]
		}
		p.list[i] = own
		p.owned[i] = true
	}
	return p.list[i]
}

// allocated returns the number of pages that occupy space.
func (p *pages) allocated() int64 {
	var n int64
	for _, pg := range p.list {
		if pg != nil {
			n++
		}
	}
	return n
}
