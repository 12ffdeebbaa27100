package csvjson

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

func convert(text string, o Options) (string, error) {
	var objects []string
	err := Convert(strings.NewReader(text), o, func() {}, func(object []byte, _ int) error {
		objects = append(objects, string(object))
		return nil
	})
	return strings.Join(objects, "\n"), err
}

const cleanResult = `{"id":1,"name":"Müller, Anna","total":1234.50,"paid":true,"zip":"01234"}
{"id":2,"name":"","total":null,"paid":false,"zip":"10001"}`

func TestVariationsGiveTheCleanResult(t *testing.T) {
	const header, first, second = "id,name,total,paid,zip\n", "1,\"Müller, Anna\",1234.50,true,01234\n", "2,,,false,10001\n"
	for name, c := range map[string]struct {
		text    string
		options Options
	}{
		"clean":             {text: header + first + second},
		"no last line end":  {text: header + first + strings.TrimSpace(second)},
		"Windows":           {text: "\ufeff" + strings.ReplaceAll(header+first+second, "\n", "\r\n")},
		"blank rows":        {text: "\n" + header + "\n,,,,\n" + first + "  \n" + second + "\n\n"},
		"title":             {text: "Orders, January\n\n" + header + first + second},
		"padded title":      {text: "Orders,,,,\n,,,,\n" + header + first + second},
		"joined files":      {text: header + first + "\ufeff" + header + second},
		"empty last column": {text: strings.ReplaceAll(header+first+second, "\n", ",\n")},
		"spaces":            {text: "id, name, total, paid, zip\n1, \"Müller, Anna\", 1234.50, true, 01234\n2, , , false, 10001\n"},
		"all quoted":        {text: `"id","name","total","paid","zip"` + "\n" + `"1","Müller, Anna","1234.50","true","01234"` + "\n" + second},
		"tabs":              {text: "id\tname\ttotal\tpaid\tzip\n1\tMüller, Anna\t1234.50\ttrue\t01234\n2\t\t\tfalse\t10001\n"},
		"German Excel":      {text: "sep=;\r\nid;name;total;paid;zip\r\n1;Müller, Anna;1234,50;TRUE;01234\r\n2;;;FALSE;10001\r\n"},
		"thousands points":  {"id;name;total;paid;zip\n1;Müller, Anna;1.234,50;true;01234\n2;;;false;10001\n", Options{DecimalMark: ","}},
		"thousands commas":  {header + "1,\"Müller, Anna\",\"1,234.50\",true,01234\n" + second, Options{DecimalMark: "."}},
		"null marker":       {header + first + "2,,N/A,false,10001\n", Options{Null: []byte("N/A")}},
	} {
		if got, err := convert(c.text, c.options); got != cleanResult || err != nil {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
}

func TestAmbiguityIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"a;b\n1;1.234\n":                `line 2: column "b": "1.234" may have decimals or thousands`,
		"a;b\n1;1,234\n":                `line 2: column "b": "1,234" may have decimals or thousands`,
		"a;b\n1;2,5\n2;1.234\n":         `line 3: column "b": "1.234" is not a plain number: name the decimal mark`,
		"a,b\n1,\"2,5\"\n":              `line 2: column "b": "2,5" is not a plain number: name the decimal mark`,
		"a,b\n1,2\n2,n/a\n":             `line 3: column "b": "n/a" is not a plain number: add --null "n/a"`,
		"a,b\n1,$5.00\n":                `--text "b"`,
		"a,b,c\nx,1,2\nTotal,,2\n":      `line 3: "Total" seems to begin a row of totals`,
		"a,b\nx,y\nx,y\nx,y,z\n":        "line 4: the header, in line 1, has 2 cells, and this row has 3",
		"a,b\n\"x\ny\",z\nx,y\nx\n":     "line 5: the header has 2 cells, and this row has 1",
		"Orders, March\nid,name\n1,a\n": `line 2: "id" is above numbers, so this row seems to be the header`,
		"x,7\ny,8\n":                    `line 1: the header has the number "7"`,
		"a,a\n1,2\n":                    `line 1: the header has the column "a" twice`,
		",a\n0,x\n":                     "line 2: column 1 has a value, but no name",
		"a,b\nx,5\" disk\n":             `line 2: bare " in non-quoted-field`,
		"a,b\nx,M\xfcller\n":            `line 2: column "b": the text is not UTF-8`,
		"a,b\rx,y\r":                    "line 1: the lines end with a carriage return alone",
		"a\n" + strings.Repeat("1\n", maxSampleRows) + "x\n": fmt.Sprintf(`line %d: column "a": "x" is not a plain number`, maxSampleRows+2),
	} {
		if _, err := convert(text, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", text, err, want)
		}
	}
}

func TestOrdinaryTextStaysText(t *testing.T) {
	for _, cell := range []string{"007", "+4930123456", "2027-01-05", "05.01.2027", "1.2.3", "10.0.0.1", "12:30", "E5", "n/a", "=1+1", `a\b`} {
		got, err := convert("a,b\n1,"+cell+"\n", Options{})
		if want := fmt.Sprintf(`{"a":1,"b":%q}`, cell); got != want || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestGivenTypesPrecedeTheValues(t *testing.T) {
	types := map[string]Type{
		"a": {Kind: Text}, "b": {Kind: Number, Missing: Omitted}, "c": {Kind: Text, Missing: Null}, "d": {Kind: JSON, Missing: Omitted},
	}
	got, err := convert("a;b;c;d\n1;2,5;3;[1, 2]\n;;;[]\n", Options{Types: types})
	if want := `{"a":"1","b":2.5,"c":"3","d":[1,2]}` + "\n" + `{"a":"","c":null,"d":[]}`; got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestDatesBecomeTheSchemasNumbers(t *testing.T) {
	o := Options{Types: map[string]Type{"day": {Kind: Date}, "at": {Kind: Time, Unit: time.Millisecond}}}
	got, err := convert("day,at\n1970-01-03,1970-01-01 01:00:01.5+01:00\n2,1500\n", o)
	if want := `{"day":2,"at":1500}`; got != want+"\n"+want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	for row, want := range map[string]string{"20260102,0": "want a date like", "1,2026-01-02 10:00:00": "want a time with its zone"} {
		if _, err := convert("day,at\n"+row, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", row, err)
		}
	}
}

func TestSemicolonsWinATie(t *testing.T) {
	if got, err := convert("item;price, net\napple;1,50\n", Options{}); got != `{"item":"apple","price, net":1.50}` || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func FuzzConvert(f *testing.F) {
	f.Add("title\na;b\n1,5;x\n", ",")
	f.Add("a,b\n\"1,234.5\",true\n", ".")
	f.Fuzz(func(t *testing.T, text, mark string) {
		objects, _ := convert(text, Options{DecimalMark: mark})
		for object := range strings.Lines(objects) {
			if !json.Valid([]byte(object)) {
				t.Errorf("invalid JSON: %s", object)
			}
		}
	})
}
