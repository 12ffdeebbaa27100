package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// A call may allocate this much in a console with minMemory. That includes garbage, and the work of the broker.
const maxCallAllocation = minMemory / 2

// Every route rejects a body above the limits of its class.
func TestRoutesLimitTheirBodies(t *testing.T) {
	c := newConsole(t, "", Options{Memory: minMemory})
	for _, r := range c.routes() {
		if r.request == nil {
			continue
		}
		limits := c.classes[r.class].body
		expect(t, send(c, "POST /api/"+r.path, strings.Repeat(" ", limits.bytes+1)), 413, "larger than")
		expect(t, send(c, "POST /api/"+r.path, repeatElement("{}", limits.values)), 413, "values")
	}
	expect(t, send(c, "POST /api/login", strings.Repeat(" ", maxLoginBytes+1)), 413, "larger than")
}

// Every route gets the largest bodies that it accepts, and the names of a topic whose records expand the most.
func TestHostileCallsAllocateLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 4, Options{Memory: minMemory})
		f.produceExpandingRecords()
		for _, r := range f.console.routes() {
			if r.path == "topics/delete" { // the other routes need the topic
				defer f.checkAllocations(r)
				continue
			}
			f.checkAllocations(r)
		}
	})
}

// produceExpandingRecords writes records that are small in the log, and large when decompressed, decoded or escaped.
func (f *recordsFixture) produceExpandingRecords() {
	const size = 900_000
	messagePack := append(f.decodeHex("81a16bdb000d0000"), bytes.Repeat([]byte{1}, 0xd0000)...) // {"k": "\x01..."}
	f.producer = f.newClient(kgo.ProducerBatchMaxBytes(minMemory/2), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	for range 8 {
		f.produce(&kgo.Record{Partition: 0, Value: bytes.Repeat([]byte{1}, size/4)})
		f.produce(&kgo.Record{Partition: 1, Value: messagePack})
		f.produce(&kgo.Record{Partition: 2, Value: bytes.Repeat([]byte{1}, size)})
	}
	f.produce(&kgo.Record{Partition: 3, Value: make([]byte, 7<<20)})
}

func (f *recordsFixture) checkAllocations(r route) {
	limits := f.console.classes[r.class]
	check := func(query, body string) {
		var w *httptest.ResponseRecorder
		allocated := measureAllocation(func() { w = send(f.console, r.method+" /api/"+r.path+query, body) })
		if allocated > maxCallAllocation || w.Body.Len() > limits.responseBytes || w.Code == http.StatusRequestEntityTooLarge {
			f.t.Errorf("%s%s %.200s: allocated %d MiB; status %d with %d bytes", r.path, query, body, allocated>>20, w.Code, w.Body.Len())
		}
	}
	if r.request == nil {
		for partition := range 4 {
			check(fmt.Sprintf("?topic=t&group=g&partition=%d&offset=0", partition), "")
		}
		return
	}
	bodies := hostileValues(r.request, limits.body)
	for _, body := range bodies[:tier.Size(1, len(bodies))] {
		check("", body)
	}
}

// validFields get a body past validation, so that its other fields reach the code that uses them.
var validFields = map[string]json.RawMessage{
	"topic": []byte(`"t"`), "from": []byte(`"oldest"`), "group": []byte(`"g"`), "to": []byte(`"earliest"`),
}

// hostileValues returns JSON values of a type, in each of which one part is as large as limits allow.
func hostileValues(t reflect.Type, limits bodyLimits) []string {
	const reserve = 256 // for the enclosing objects
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[json.RawMessage]():
		return hostileValues(reflect.TypeFor[struct {
			Value   string     `json:"value"`
			Headers []struct{} `json:"headers"`
		}](), limits)
	case kind == reflect.Pointer:
		return hostileValues(t.Elem(), limits)
	case kind == reflect.String:
		return []string{`"` + strings.Repeat("<", limits.bytes-reserve) + `"`}
	case kind == reflect.Bool:
		return []string{"true"}
	case kind == reflect.Map:
		return []string{`{"user":` + hostileValues(t.Elem(), limits)[0] + "}"}
	case kind == reflect.Struct:
		return hostileObjects(t, limits)
	case kind != reflect.Slice:
		return []string{"100", "2147483647"}
	}
	smallest := map[reflect.Kind]string{reflect.String: `"a=b"`, reflect.Struct: "{}"}[t.Elem().Kind()]
	if smallest == "" {
		smallest = "1"
	}
	values := []string{repeatElement(smallest, (limits.values-reserve)/2)}
	for _, element := range hostileValues(t.Elem(), limits) {
		values = append(values, "["+element+"]")
	}
	return values
}

// hostileObjects is hostileValues for a struct. The first object has only validFields.
func hostileObjects(t reflect.Type, limits bodyLimits) []string {
	types := map[string]reflect.Type{}
	valid := map[string]json.RawMessage{}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" {
			types[name] = field.Type
		}
		if validFields[name] != nil {
			valid[name] = validFields[name]
		}
	}
	objects := []string{encodeObject(valid)}
	for name, fieldType := range types {
		for _, value := range hostileValues(fieldType, limits) {
			fields := maps.Clone(valid)
			fields[name] = []byte(value)
			objects = append(objects, encodeObject(fields))
		}
	}
	return objects
}

// encodeObject does not escape HTML, unlike json.Marshal.
func encodeObject(fields map[string]json.RawMessage) string {
	var members []string
	for name, value := range fields {
		members = append(members, fmt.Sprintf("%q:%s", name, value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func repeatElement(element string, count int) string {
	return "[" + strings.Repeat(element+",", count-1) + element + "]"
}

// A page names the limit that a batch exceeds.
func TestOversizedBatchIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("message.max.bytes", "8000000"))
		b.CreateTopic("t", 1)
		f := newRecordsFixture(t, []string{b.Addr()}, kgo.Dialer(b.Dial), Options{Memory: minMemory})
		f.producer = f.newClient(kgo.ProducerBatchMaxBytes(8<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
		f.produce(&kgo.Record{Value: make([]byte, 4<<20)})
		expect(t, send(f.console, "POST /api/records/read", `{"topic":"t","from":"oldest"}`), 200, "exceeds the client's limit")
	})
}

// unreadResponse is the http.ResponseWriter of a browser that reads nothing until resume is closed.
type unreadResponse struct {
	*httptest.ResponseRecorder
	resume <-chan struct{}
}

func (w unreadResponse) Write(body []byte) (int, error) {
	<-w.resume
	return len(body), nil
}

func TestUnreadResponsesAreChargedToTheirUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{Memory: minMemory, Mechanisms: []string{"PLAIN"}})
		f.produce(&kgo.Record{Value: make([]byte, 900_000)})
		const download = "/api/records/download?topic=t&partition=0&offset=0&part=value"
		mallory, alice := addSession(f.console, "mallory"), addSession(f.console, "alice")
		resume := make(chan struct{})
		var calls sync.WaitGroup
		for range f.console.sizes.buffers / 2 / 900_000 {
			r := httptest.NewRequest(http.MethodGet, "http://localhost:9680"+download, nil)
			r.Header.Set("Cookie", mallory)
			calls.Go(func() { f.console.ServeHTTP(unreadResponse{httptest.NewRecorder(), resume}, r) })
			time.Sleep(time.Second)
		}
		expect(t, send(f.console, "GET "+download, "", "Cookie", mallory), 503, "busy")
		expect(t, send(f.console, "POST /api/records/produce", strings.Repeat(" ", 1<<20), "Cookie", mallory), 503, "busy")
		expect(t, send(f.console, "GET "+download, "", "Cookie", alice), 200, "")
		close(resume)
		calls.Wait()
		expect(t, send(f.console, "GET "+download, "", "Cookie", mallory), 200, "")
	})
}

// The largest scenario combines the limits of several fields, which hostileValues does not.
func TestLargestSimulationAllocatesLittle(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{Memory: minMemory})
		const scenario = `{"topic":"new","rate":"1000000","partitions":10000,"replicas":100,"add_brokers":100}`
		allocated := measureAllocation(func() { f.post("disks/simulate", json.RawMessage(scenario)) })
		if allocated > maxCallAllocation {
			t.Errorf("allocated %d MiB", allocated>>20)
		}
	})
}

// measureAllocation returns the bytes that the whole process allocates during call.
func measureAllocation(call func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	call()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
