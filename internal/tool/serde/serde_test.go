package serde_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

// example is a payload in hexadecimal, with its JSON or a part of its error.
type example struct {
	format     serde.Format
	data, want string
}

// Python's msgpack 1.2 and cbor2 6.3 encoded these values. The last three are from appendix A of RFC 8949.
var valid = []example{
	{serde.MessagePack, "84a17a01a16193c3c2c0a173a5c3a93c220aa16e81a178cbbff8000000000000", nested},
	{serde.CBOR, "a4617a01616183f5f4f6617365c3a93c220a616ea16178fbbff8000000000000", nested},
	{serde.MessagePack, "96cfffffffffffffffffd3800000000000000000ffccffce00010000", integers},
	{serde.CBOR, "861bffffffffffffffff3b7fffffffffffffff002018ff1a00010000", integers},
	{serde.MessagePack, "95cb7ff8000000000000cb7ff0000000000000cbfff0000000000000cb7e37e43c8800759ccb3fb999999999999a", floats},
	{serde.CBOR, "85f97e00f97c00f9fc00fb7e37e43c8800759cfb3fb999999999999a", floats},
	{serde.MessagePack, "c40200ff", `"AP8="`},
	{serde.CBOR, "4200ff", `"AP8="`},
	{serde.MessagePack, "8301a161c002c4016b03", `{"1":"a","null":2,"aw==":3}`},
	{serde.CBOR, "a3016161f602416b03", `{"1":"a","null":2,"aw==":3}`},
	{serde.MessagePack, "939080a0", `[[],{},""]`},
	{serde.CBOR, "8380a060", `[[],{},""]`},
	{serde.MessagePack, "dc0010000102030405060708090a0b0c0d0e0f", "[0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15]"},
	{
		serde.MessagePack, "de0010a16100a16201a16302a16403a16504a16605a16706a16807a16908a16a09a16b0aa16c0ba16d0ca16e0da16f0ea1700f",
		`{"a":0,"b":1,"c":2,"d":3,"e":4,"f":5,"g":6,"h":7,"i":8,"j":9,"k":10,"l":11,"m":12,"n":13,"o":14,"p":15}`,
	},
	{serde.MessagePack, "d7ff1d6f2800663881d9", `"2024-05-06T07:08:09.123456Z"`},
	{serde.MessagePack, "c70cff00000005ffffffffffffffff", `"1969-12-31T23:59:59.000000005Z"`},
	{serde.MessagePack, "c70305616263", `{"ext":5,"data":"YWJj"}`},
	{serde.MessagePack, "92c7000001", `[{"ext":0,"data":""},1]`},
	{serde.MessagePack, "ca3dcccccd", "0.1"},
	{serde.MessagePack, "c400", `""`},
	{serde.CBOR, "c0781b323032342d30352d30365430373a30383a30392e3132333435365a", `"2024-05-06T07:08:09.123456Z"`},
	{serde.CBOR, "c1fb41d98e207647e6b4", `{"tag":1,"value":1714979289.123456}`},
	{
		serde.CBOR, "83c2490100000000000000003bffffffffffffffffc349010000000000000000",
		"[18446744073709551616,-18446744073709551616,-18446744073709551617]",
	},
	{serde.CBOR, "c48221196ab3", `{"tag":4,"value":[-2,27315]}`},
	{serde.CBOR, "82f7f0", `[null,{"simple":16}]`},
	{serde.CBOR, "bf61619f0102ffff", `{"a":[1,2]}`},
	{serde.CBOR, "d9d9f7a1616101", `{"a":1}`},
	{serde.CBOR, "7f657374726561646d696e67ff", `"streaming"`},
	{serde.CBOR, "fa47c35000", "100000"},
	{
		serde.CBOR, "98190102030405060708090a0b0c0d0e0f101112131415161718181819",
		"[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25]",
	},
}

const (
	nested   = `{"z":1,"a":[true,false,null],"s":"é<\"\n","n":{"x":-1.5}}`
	integers = "[18446744073709551615,-9223372036854775808,0,-1,255,65536]"
	floats   = `["NaN","Infinity","-Infinity",1e+300,0.1]`
)

func (e example) bytes(t testing.TB) []byte {
	data, err := hex.DecodeString(e.data)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func decode(format serde.Format, data []byte) ([]byte, records.Decoding) {
	r := serde.Deserializer{Key: serde.None, Value: format}.Decode(context.Background(), &records.Record{Value: data})
	return r.Value, r.ValueDecoding
}

func TestValidPayloads(t *testing.T) {
	for _, e := range valid {
		data := e.bytes(t)
		if got, decoding := decode(e.format, data); string(got) != e.want || decoding.Format != string(e.format) {
			t.Errorf("%s %s: got %s, %+v; want %s", e.format, e.data, got, decoding, e.want)
		}
		for size := 1; size < len(data); size++ {
			if got, decoding := decode(e.format, data[:size]); decoding.Err == nil || !bytes.Equal(got, data[:size]) {
				t.Errorf("%s %s truncated to %d bytes: got %s", e.format, e.data, size, got)
			}
		}
	}
}

func TestIntegersAndGuesses(t *testing.T) {
	for _, e := range []example{
		{serde.Integer, "8000", "int16 -32768"},
		{serde.Integer, "41424344", "int32 1094861636"},
		{serde.Integer, "7fffffffffffffff", "int64 9223372036854775807"},
		{serde.Auto, "000000000000002a", "int64 42"},
		{serde.Auto, "fffffffe", "int32 -2"},
		{serde.Auto, "82a2696407a47461677391a36e6577", `msgpack {"id":7,"tags":["new"]}`},
		{serde.Auto, "a262696407647461677381636e6577", `cbor {"id":7,"tags":["new"]}`},
		{serde.Auto, "41424344", " ABCD"},
		{serde.Auto, "31", " 1"},
		{serde.Auto, "82a269", " \x82\xa2i"},
		{serde.Schema, "0000002a", " \x00\x00\x00*"},
		{serde.CBOR, "", " "},
	} {
		got, decoding := decode(e.format, e.bytes(t))
		if decoding.Format+" "+string(got) != e.want || decoding.Err != nil {
			t.Errorf("%s %s: got %q, %+v; want %q", e.format, e.data, got, decoding, e.want)
		}
	}
}

// A hostile payload fails without allocating the memory that it claims.
func TestHostilePayloads(t *testing.T) {
	for _, e := range []example{
		{serde.Integer, "010203", "2, 4 or 8 bytes"},
		{serde.MessagePack, "0101", "at byte 1: more data"},
		{serde.MessagePack, "c1", "malformed"},
		{serde.MessagePack, "a1ff", "not UTF-8"},
		{serde.MessagePack, "8192010203", "key is not a scalar"},
		{serde.MessagePack, "ddffffffff", "malformed"},
		{serde.MessagePack, "dbffffffff", "malformed"},
		{serde.MessagePack, "c6ffffffff", "malformed"},
		{serde.MessagePack, "c9ffffffff01", "malformed"},
		{serde.MessagePack, "c70cff000000007fffffff00000000", "cannot represent"},
		{serde.MessagePack, strings.Repeat("91", 100_000), "200 levels"},
		{serde.MessagePack, strings.Repeat("c70000", 100_000), "more data"},
		{serde.MessagePack, strings.Repeat("00", 4<<20+1), "up to 4 MiB"},
		{serde.MessagePack, "db00300000" + strings.Repeat("00", 3<<20), "exceeds 16 MiB"},
		{serde.CBOR, "ff", "malformed"},
		{serde.CBOR, "bf01ff", "malformed"},
		{serde.CBOR, "bbffffffffffffffff", "malformed"},
		{serde.CBOR, "5b7fffffffffffffff", "malformed"},
		{serde.CBOR, strings.Repeat("9f", 100_000), "200 levels"},
		{serde.CBOR, strings.Repeat("c6", 100_000), "200 levels"},
		{serde.CBOR, strings.Repeat("c2", 100_000), "malformed"},
		{serde.CBOR, "c2591000" + strings.Repeat("ff", 0x1000), "4096 bits"},
	} {
		data := e.bytes(t)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, decoding := decode(e.format, data)
		runtime.ReadMemStats(&after)
		if decoding.Err == nil || !strings.Contains(decoding.Err.Error(), e.want) {
			t.Errorf("%s %.40s: got %v, want %q", e.format, e.data, decoding.Err, e.want)
		}
		if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > 1<<20+64*len(data) {
			t.Errorf("%s %.40s: allocated %d bytes", e.format, e.data, allocated)
		}
	}
}

func TestDecodingEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := serde.Deserializer{Key: serde.Auto, Value: serde.CBOR}.Decode(ctx, &records.Record{Key: []byte{0, 1}, Value: []byte{1}})
	if !errors.Is(r.KeyDecoding.Err, context.Canceled) || !errors.Is(r.ValueDecoding.Err, context.Canceled) {
		t.Errorf("got %+v", r)
	}
}

// expiringContext ends after it has been checked once.
type expiringContext struct {
	context.Context
	checked bool
}

func (c *expiringContext) Err() error {
	if c.checked {
		return context.Canceled
	}
	c.checked = true
	return nil
}

func TestDecodeStopsWithinValue(t *testing.T) {
	array := &records.Record{Value: []byte{0x82, 1, 2}}
	r := serde.Deserializer{Value: serde.CBOR}.Decode(&expiringContext{Context: t.Context()}, array)
	if !errors.Is(r.ValueDecoding.Err, context.Canceled) {
		t.Errorf("got %+v", r)
	}
}

// Callers embed the result in their own JSON, so it must be valid whatever the input.
func FuzzDecode(f *testing.F) {
	for _, e := range valid {
		f.Add(e.bytes(f))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, format := range []serde.Format{serde.Auto, serde.MessagePack, serde.CBOR} {
			if text, decoding := decode(format, data); decoding.Format != "" && !json.Valid(text) {
				t.Errorf("%s: %s", format, text)
			}
		}
	})
}
