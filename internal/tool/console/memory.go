package console

import (
	"net/http"

	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	// The sizes have their full values with fullMemory or more. Below that, they shrink in proportion, down to minMemory.
	fullMemory = 4 << 30
	minMemory  = 128 << 20

	// maxRecordBodyBytes does not depend on the memory, so that a record of 1 MiB can always be produced in base64.
	maxRecordBodyBytes = 2 << 20
	// A request without a session holds at most credentials or an authorization code.
	maxLoginBytes  = 128 << 10
	maxLoginValues = 32
	// unchargedBytes is the size up to which a body is bounded only by the number of requests. Small calls therefore work
	// while large ones have taken all the buffers.
	unchargedBytes = 32 << 10
	// maxErrorBytes bounds the text of an error, which may quote the request.
	maxErrorBytes = 4 << 10
)

// sizes holds the limits that depend on the memory of the process. All but bodyValues are in bytes.
type sizes struct {
	body          int // of a request without a record; cursors and offset resets grow with the number of partitions
	bodyValues    int // the JSON values in a body; a value of two bytes may decode to a hundred
	response      int // a response to a browser
	buffers       int // all request bodies and unread responses together
	kafkaResponse int
	groups        int // what the descriptions of a batch of groups expand to, and again their offsets
	scan          int // what one call fetches and decompresses; the user continues from where it stopped
	batch         int // a decompressed batch, which the producer chose
	decoded       int // a key or a value after its conversion to JSON
}

// newSizes returns the limits for a process that may use memory bytes, or the full ones if that is 0.
func newSizes(memory int64) sizes {
	if memory <= 0 {
		memory = fullMemory
	}
	memory = min(max(memory, minMemory), fullMemory)
	scale := func(full int64) int { return int(full * memory / fullMemory) }
	return sizes{
		body:          scale(2 << 20),
		bodyValues:    scale(256 << 10),
		response:      scale(96 << 20),
		buffers:       scale(384 << 20),
		kafkaResponse: scale(100 << 20),
		groups:        scale(128 << 20),
		scan:          scale(32 << 20),
		batch:         scale(64 << 20),
		decoded:       scale(schemaregistry.MaxDecodedBytes),
	}
}

// bufferCharge is what one request holds of Console.buffers.
type bufferCharge struct {
	buffers *pool
	owner   string
	bytes   int
}

// add charges a request body or a response until release. It fails with errBusy above the owner's share.
func (c *bufferCharge) add(bytes int) error {
	if bytes <= unchargedBytes {
		return nil
	}
	if !c.buffers.tryAcquire(c.owner, bytes) {
		return errBusy
	}
	c.bytes += bytes
	return nil
}

// addResponse is add for a response. It fails with status 422 above limit.
func (c *bufferCharge) addResponse(bytes, limit int) error {
	if bytes > limit {
		return statusErrorf(http.StatusUnprocessableEntity, "the response exceeds the console's limit of %d KiB; use the command line",
			limit>>10)
	}
	return c.add(bytes)
}

func (c *bufferCharge) release() {
	if c.bytes > 0 {
		c.buffers.release(c.owner, c.bytes)
	}
}
