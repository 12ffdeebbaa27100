package record

import (
	"bytes"
	"testing"
)

// FuzzValidate checks that Validate never panics or modifies rejected input, and that an accepted batch has a valid
// CRC, is readable and passes validation again.
func FuzzValidate(f *testing.F) {
	for _, c := range badCases(testNow) {
		if len(c.buf) < 2000 {
			f.Add(c.buf, int8(Producer), false)
		}
	}
	for _, c := range codecs {
		f.Add([]byte(build(c, samples(newRand(1), 5, 50))), int8(Gzip), true)
	}
	f.Fuzz(func(t *testing.T, in []byte, codec int8, reseal bool) {
		in = bytes.Clone(in)
		if b, _, err := Next(in); err == nil && reseal {
			b.seal() // the fuzzer should not have to guess the CRC
		}
		rules := testRules()
		rules.Codec = max(Producer, Codec(codec)%(Zstd+1))
		rules.Limits = Limits{MaxBytes: 1 << 20}
		buf := bytes.Clone(in)
		v, err := Validate(buf, rules)
		if err != nil {
			if e := asError(err); e.Kind == 0 || e.Message == "" || e.Kind == Incomplete {
				t.Fatalf("unexpected error of kind %v: %v", e.Kind, e)
			}
			if !bytes.Equal(in, buf) {
				t.Fatal("rejected bytes were modified")
			}
			return
		}
		b := v.Batch()
		if err := b.CheckCRC(); err != nil {
			t.Fatal(err)
		}
		n, maxTimestamp := 0, NoTimestamp
		r := Read(b, rules.Limits)
		defer r.Close()
		for ; r.Next(); n++ {
			if r.Record().Offset != Offset(n) {
				t.Fatalf("record %d has unexpected offset %d", n, r.Record().Offset)
			}
			maxTimestamp = max(maxTimestamp, r.Record().Timestamp)
			for range r.Record().Headers() {
			}
		}
		if r.Err() != nil || n != v.Records || n != int(b.Count()) || maxTimestamp != v.MaxTimestamp ||
			maxTimestamp != b.MaxTimestamp() {
			t.Fatalf("read %d records with max timestamp %d, inconsistent with %+v, error %v", n, maxTimestamp, v, r.Err())
		}
		if _, err := Validate(bytes.Clone(b), rules); err != nil {
			t.Fatalf("result fails revalidation: %v", err)
		}
	})
}

// FuzzReader checks that, for any stored bytes, Reader and Filter either fail or yield the record count in the
// header.
func FuzzReader(f *testing.F) {
	for _, c := range badCases(testNow) {
		if len(c.buf) < 2000 {
			f.Add(c.buf)
		}
	}
	f.Add([]byte(Marker{Type: Commit, ProducerID: 1}.Batch()))
	f.Fuzz(func(t *testing.T, in []byte) {
		b, _, err := Next(in)
		if err != nil {
			return
		}
		limits := Limits{MaxBytes: 1 << 20}
		n := int32(0)
		r := Read(b, limits)
		for r.Next() {
			n++
			for range r.Record().Headers() {
			}
		}
		err = r.Err()
		r.Close()
		if err == nil && n != b.Count() {
			t.Fatalf("read %d records, header declares %d", n, b.Count())
		}
		_, _, _ = ReadMarker(b)
		odd := Filter{Keep: func(r *Record) bool {
			return r.Offset%2 == 1
		}, KeepEmpty: true, Horizon: 1}
		res, err := odd.Apply(b, limits)
		if err != nil {
			_ = asError(err)
			return
		}
		if res.Batch.BaseOffset() != b.BaseOffset() || res.Batch.LastOffset() != b.LastOffset() {
			t.Fatal("batch offsets changed")
		}
		if _, _, err := Next(res.Batch); err != nil || res.Changed && res.Batch.CheckCRC() != nil {
			t.Fatalf("result is not a valid batch: %v", err)
		}
	})
}
