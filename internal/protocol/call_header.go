package protocol

// The tagged fields that Jocko's nodes add to Kafka's headers, far above what Kafka may come to
// use. Kafka's decoders skip them.
const (
	tagTo        = 10_000 // of a request: CallHeader.To
	tagTimeout   = 10_001 // of a request: CallHeader.TimeoutMs
	tagCluster   = 10_002 // of a request: CallHeader.Cluster
	tagApplied   = 10_000 // of a response: AnswerHeader.Applied
	tagErrorCode = 10_001 // of a response: AnswerHeader.ErrorCode
	tagErrorText = 10_002 // of a response: AnswerHeader.ErrorText
	tagElsewhere = 10_003 // of a response, without a value: AnswerHeader.Elsewhere
)

// CallHeader comes before the body of a request from one node to another. It is Kafka's request
// header of version 2, whatever the API, with tagged fields of Jocko's own.
type CallHeader struct {
	Key           Key
	Version       int16
	CorrelationID int32
	From          string // the client id: the node that asks; "" for one that has no id yet
	To            int32  // the node that is asked; -1: whoever is at the address
	TimeoutMs     int32  // how long the answer is waited for; 0: as long as it takes
	Cluster       string // the cluster of the node that asks; "" if it doesn't know yet
}

// Encode appends the header.
func (h *CallHeader) Encode(e *Encoder) {
	e.Int16(int16(h.Key))
	e.Int16(h.Version)
	e.Int32(h.CorrelationID)
	e.string(false, h.From)
	e.UVarint(3)
	e.int32Tag(tagTo, h.To)
	e.int32Tag(tagTimeout, h.TimeoutMs)
	at := e.beginTag(tagCluster)
	e.string(true, h.Cluster)
	e.endTag(at)
}

// Decode reads a header. Its key may be one that has no schema here: a newer node may ask for it.
func (h *CallHeader) Decode(d *Decoder) error {
	expected := h.Cluster // reused if it is the same, which saves an allocation
	*h = CallHeader{
		Key: Key(d.Int16()), Version: d.Int16(), CorrelationID: d.Int32(),
		From: d.string(false, h.From), To: -1,
	}
	d.tags(func(tag uint32) {
		switch tag {
		case tagTo:
			h.To = d.Int32()
		case tagTimeout:
			h.TimeoutMs = d.Int32()
		case tagCluster:
			h.Cluster = d.string(true, expected)
		default:
			d.skipRest()
		}
	})
	return d.Err()
}

// AnswerHeader comes before the body of the response to a CallHeader. It is Kafka's response header
// of version 1, whatever the API, with tagged fields of Jocko's own.
type AnswerHeader struct {
	CorrelationID int32
	Applied       uint64 // the last entry of the metadata log that the answering node had applied
	// ErrorCode is the code of what failed as a whole; the body is missing then. 0 is success.
	ErrorCode Error
	ErrorText string // a sentence about the error, where there is one
	// Elsewhere says that the request was for another node, and nothing was done. Only with an
	// error.
	Elsewhere bool
}

// Encode appends the header.
func (h *AnswerHeader) Encode(e *Encoder) {
	e.Int32(h.CorrelationID)
	tags := uint32(1)
	if h.ErrorCode != 0 {
		tags = 3
		if h.Elsewhere {
			tags = 4
		}
	}
	e.UVarint(tags)
	at := e.beginTag(tagApplied)
	e.Int64(int64(h.Applied))
	e.endTag(at)
	if tags == 1 {
		return
	}
	at = e.beginTag(tagErrorCode)
	e.Int16(int16(h.ErrorCode))
	e.endTag(at)
	at = e.beginTag(tagErrorText)
	e.string(true, h.ErrorText)
	e.endTag(at)
	if tags == 4 {
		e.endTag(e.beginTag(tagElsewhere))
	}
}

// Decode reads a header.
func (h *AnswerHeader) Decode(d *Decoder) error {
	*h = AnswerHeader{CorrelationID: d.Int32()}
	d.tags(func(tag uint32) {
		switch tag {
		case tagApplied:
			h.Applied = uint64(d.Int64())
		case tagErrorCode:
			h.ErrorCode = Error(d.Int16())
		case tagErrorText:
			h.ErrorText = d.string(true, "")
		case tagElsewhere:
			h.Elsewhere = true
		default:
			d.skipRest()
		}
	})
	return d.Err()
}

func (e *Encoder) int32Tag(tag uint32, v int32) {
	at := e.beginTag(tag)
	e.Int32(v)
	e.endTag(at)
}

// tags reads a section of tagged fields. read reads one, or calls skipRest.
func (d *Decoder) tags(read func(tag uint32)) {
	for n := d.tagCount(); n > 0 && d.err == nil; n-- {
		tag, rest := d.beginTag()
		if d.err != nil {
			return
		}
		read(tag)
		d.endTag(rest)
	}
}
