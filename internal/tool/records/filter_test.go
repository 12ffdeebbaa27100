package records

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func newFilterRecord(key, value []byte, headers ...kgo.RecordHeader) *Record {
	r := new(Record)
	r.set(&kgo.Record{Key: key, Value: value, Headers: headers})
	return r
}

func TestFilter(t *testing.T) {
	const order = ` {"skipped": [{"id": "]}\"", "x": [[]]}, 1e3], "id": 9007199254740993, "total": 9.50, "big": "42", "paid": true,
		"coupon": null, "word": "null", "a.b": {"\u00e9": "Ünï code"}, "empty": "", "at": "2024-05-06T07:08:09Z",
		"items": [{"sku": "A-1", "n": 1}, {"sku": "B-2", "n": 20}]} `
	r := newFilterRecord([]byte("customer-7"), []byte(order),
		kgo.RecordHeader{Key: "trace-id", Value: []byte("a")}, kgo.RecordHeader{Key: "trace-id", Value: []byte("b")},
		kgo.RecordHeader{Key: "null"}, kgo.RecordHeader{Key: "x.y", Value: []byte(`{"n":3}`)})
	for want, filters := range map[bool][]string{
		true: {
			`value ~ "é"`, "", "key", "key=customer-7", `KEY == "customer-7"`, "key ~ TOMER", "key != null", "key.x != 1", "key > customer-10",
			"value.id = 9007199254740993", "value.id > 9007199254740992", "value.total = 9.5", "value.total <= 95e-1",
			"value.big > 5", `value.big < "5"`, "value.paid = true", "value.coupon", "value.coupon = null", `value.word = "null"`,
			`value."a.b".é ~ "ünï C"`, `value.empty = ""`, "value.at >= 2024-05", "value.missing != 1", "value.items ~ b-2",
			"value.items[1].sku = B-2", "value.items[*].n > 10", "value.skipped[1] = 1000", "value.skipped[0].x[0]",
			"header.trace-id = a", "header.trace-id = b", "header.null", "header.null = null", `header."x.y".n = 3`,
			"key = x and key = y or value.paid = true", "value.paid = true or key = x and key = y",
		},
		false: {
			"key = customer", "key = null", "key !~ tomer", "key.x", "key > 1", "key < 1", "value.id = 9007199254740992",
			`value.total = "9.5"`, "value.total < 9.5", "value.total > 9.5", `value.coupon = "null"`, "value.word = null",
			"value.coupon ~ n", "value.coupon >= null", "value.empty = null", "value.missing", "value.missing = null",
			"value.items[0].sku = B-2", "value.items[2]", "value.items.sku", "value[0]", "value.items[*].n != 1", "value.sku",
			"header.trace-id != a", "header.Trace-id", `header.null = ""`, "key and header.missing",
		},
	} {
		for _, text := range filters {
			f, err := ParseFilter(text)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			if got, err := f.Match(t.Context(), r); err != nil || got != want {
				t.Errorf("%s: want %v; error %v", text, want, err)
			}
		}
	}
}

// countdownContext ends after it has been checked a number of times.
type countdownContext struct {
	context.Context
	checks int
}

func (c *countdownContext) Err() error {
	c.checks--
	if c.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestFilterStopsWithinRecord(t *testing.T) {
	const fields = 20_000
	value := `{"a":[[` + strings.Repeat("0,", fields) + `0]],` + strings.Repeat(`"b":0,`, fields) + `"c":5}` // Without the 5, no field is visited.
	r := newFilterRecord(nil, []byte(value), make([]kgo.RecordHeader, fields)...)
	for _, text := range []string{"value.a[*][*] = 5", "value.a[*][*] != 5", "value.b = 5", "header.h = 5"} {
		f, err := ParseFilter(text)
		if err != nil {
			t.Fatal(err)
		}
		ctx := &countdownContext{t.Context(), 2}
		if _, err := f.Match(ctx, r); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestFilterComparesNumbersWithoutAllocating(t *testing.T) {
	f, err := ParseFilter("value[*] = 5")
	if err != nil {
		t.Fatal(err)
	}
	const elements = 1000
	r := newFilterRecord(nil, []byte("["+strings.Repeat("0,", elements)+"0]"))
	// The race detector makes encoding/json's pool drop a part of its entries.
	if allocations := testing.AllocsPerRun(1, func() { _, _ = f.Match(t.Context(), r) }); allocations > elements {
		t.Errorf("%v allocations", allocations)
	}
}

func TestFilterErrors(t *testing.T) {
	for text, want := range map[string]string{
		"status = paid":                      "character 1: want key, value or header.NAME",
		"header = 1":                         "character 7: want key, value or header.NAME",
		"key = é b":                          `character 9: want an operator, "and" or "or"`,
		"key = 'a'":                          "character 7: want a word",
		`key = "a`:                           "character 7: want a word",
		"key =":                              "character 6: want a word",
		"key <> 1":                           "character 6: want a word",
		"key and":                            "character 8: want key",
		"value.":                             "character 7: want a name",
		"value[-1]":                          "character 6: want an operator",
		"key" + strings.Repeat(" or key", 8): "more than 8 conditions",
		"key = " + strings.Repeat("x", 1024): "longer than 1024 bytes",
	} {
		if _, err := ParseFilter(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30s: got %v, want %s", text, err, want)
		}
	}
}

// Users choose the filter and producers choose the record, so no combination may panic or hang.
func FuzzFilter(f *testing.F) {
	f.Add("value.a[*].b > 1 or key ~ x", `{"a":[{"b":1e999999999},{"b":-1e-999999999},{"b":"\ud800"}]}`)
	f.Add("value.a = 1", `{"b":`+strings.Repeat("[", 9000)+strings.Repeat("]", 9000)+"}")
	f.Add(`header.h."" = ""`, "{\"\xff\":\"\xff\",\"\":\"\"}")
	f.Fuzz(func(t *testing.T, text, data string) {
		if filter, err := ParseFilter(text); err == nil {
			_, _ = filter.Match(t.Context(), newFilterRecord([]byte(data), []byte(data), kgo.RecordHeader{Key: "h", Value: []byte(data)}))
		}
	})
}

func TestEqualityHoldsInEveryNotation(t *testing.T) {
	for literal, fields := range map[string][]string{
		"4710":  {"4710", "4710.0", "4.71e3", "47.1E2", "471e1", "0.00471e6", `"4710"`, `"47\u00310"`},
		"-0.05": {"-0.05", "-5e-2", "-0.0500"},
		"0":     {"0", "-0.0", "0e5"},
		`"a/b"`: {`"a/b"`, `"a\/b"`},
	} {
		filter, err := ParseFilter("value.n = " + literal)
		if err != nil {
			t.Fatal(err)
		}
		for _, field := range fields {
			if matches, err := filter.Match(t.Context(), &Record{Value: []byte(`{"n":` + field + "}")}); !matches || err != nil {
				t.Errorf("%s does not equal %s: %v", field, literal, err)
			}
		}
	}
}
