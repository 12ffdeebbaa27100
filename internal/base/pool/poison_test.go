package pool_test

import (
	"bytes"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

func TestPoisonBytes(t *testing.T) {
	b := append(make([]byte, 0, 8), "mine"...)
	pool.PoisonBytes(b)
	want := []byte("mine\x00\x00\x00\x00")
	if pool.On {
		want = bytes.Repeat([]byte{pool.Byte}, 8)
	}
	if !bytes.Equal(b[:cap(b)], want) {
		t.Errorf("%x, want %x", b[:cap(b)], want)
	}
}

func TestPoolPoisonsReleasedValues(t *testing.T) {
	made, poisoned := 0, 0
	p := pool.NewPool(func() *[]byte {
		made++
		b := []byte("mine")
		return &b
	}, func(b *[]byte) { poisoned++; pool.PoisonBytes(*b) })
	b := p.Get()
	p.Put(b)
	if want := map[bool]int{true: 1}[pool.On]; made != 1 || poisoned != want {
		t.Errorf("made %d, poisoned %d", made, poisoned)
	}
	if mine := string(*b) == "mine"; mine == pool.On {
		t.Errorf("released value contains %q, want it poisoned only if poisoning is enabled", *b)
	}
	if n := pool.NewPool[int](nil, nil).Get(); n == nil || *n != 0 {
		t.Errorf("new value: got %v, want a pointer to zero", n)
	}
}

type message struct {
	N        int32
	Set      bool
	Name     string
	Nullable *string
	Bytes    []byte
	Inner    []struct{ Offset int64 }
	hidden   int
}

func TestPoisonFieldsCoversSliceCapacity(t *testing.T) {
	name, bytes := "kept", []byte("kept")
	m := message{
		N: 1, Name: "mine", Nullable: &name, Bytes: bytes,
		Inner: make([]struct{ Offset int64 }, 2, 4), hidden: 5,
	}
	list := m.Inner
	m.Inner = m.Inner[:1]
	pool.PoisonFields(&m)
	pool.PoisonFields([]message{{}})
	if name != "kept" || string(bytes) != "kept" || m.hidden != 5 || len(m.Inner) != 1 {
		t.Error("poisoning overwrote memory the value does not own")
	}
	poisoned := m.N != 1 && m.Set && m.Name != "mine" && m.Nullable == nil && m.Bytes == nil &&
		list[0].Offset != 0 && list[1].Offset != 0
	if poisoned != pool.On {
		t.Errorf("poisoned: %+v, %v", m, list)
	}
}
