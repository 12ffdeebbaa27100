package protocol

// CallHeader is the header of an inter-node request. For every API it is Kafka's request header v2 with Jocko's
// tagged fields, whose tags schema/call_headers.txt declares.
type CallHeader struct {
	Key           Key
	Version       int16
	CorrelationID int32
	From          string // the sending node, as client ID; "" if it has no ID yet
	To            int32  // the target node; -1 for any node at the address
	TimeoutMs     int32  // how long the sender waits for the response; 0 for no limit
	Cluster       string // the sender's cluster ID; "" if not known yet
	Tenant        string // the principal on whose behalf the controller is called; "" for none
	RequestID     UUID   // shared by all attempts to deliver one request to the controller; zero for none
}

// Encode appends the header.
func (h *CallHeader) Encode(e *Encoder) {
	e.Int16(int16(h.Key))
	e.Int16(h.Version)
	e.Int32(h.CorrelationID)
	e.string(false, h.From)
	tags := uint32(3)
	if h.Tenant != "" {
		tags++
	}
	if h.RequestID != (UUID{}) {
		tags++
	}
	e.UVarint(tags)
	e.int32Tag(tagTo, h.To)
	e.int32Tag(tagTimeoutMs, h.TimeoutMs)
	at := e.beginTag(tagCluster)
	e.string(true, h.Cluster)
	e.endTag(at)
	if h.Tenant != "" {
		at = e.beginTag(tagTenant)
		e.string(true, h.Tenant)
		e.endTag(at)
	}
	if h.RequestID != (UUID{}) {
		at = e.beginTag(tagRequestId)
		e.UUID(h.RequestID)
		e.endTag(at)
	}
}

// Decode reads a header. It accepts keys without a schema, which a newer node may send. It returns a Malformed error
// for truncated or invalid input.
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
		case tagTimeoutMs:
			h.TimeoutMs = d.Int32()
		case tagCluster:
			h.Cluster = d.string(true, expected)
		case tagTenant:
			h.Tenant = d.string(true, "")
		case tagRequestId:
			h.RequestID = d.UUID()
		default:
			d.skipRest()
		}
	})
	return d.Err()
}

// CallResponseHeader is the header of an inter-node response. For every API it is Kafka's response header v1 with
// Jocko's tagged fields.
type CallResponseHeader struct {
	CorrelationID int32
	Applied       uint64 // index of the last metadata log entry that the responder had applied
	// ErrorCode is nonzero if the whole request failed, in which case there is no body.
	ErrorCode Error
	ErrorText string // optional error message
	// WrongNode means that the request was addressed to another node and was not executed. It is set only with an
	// error.
	WrongNode bool
}

// Encode appends the header.
func (h *CallResponseHeader) Encode(e *Encoder) {
	e.Int32(h.CorrelationID)
	tags := uint32(1)
	if h.ErrorCode != 0 {
		tags = 3
		if h.WrongNode {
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
		e.endTag(e.beginTag(tagWrongNode))
	}
}

// Decode reads a header. It returns a Malformed error for truncated or invalid input.
func (h *CallResponseHeader) Decode(d *Decoder) error {
	*h = CallResponseHeader{CorrelationID: d.Int32()}
	d.tags(func(tag uint32) {
		switch tag {
		case tagApplied:
			h.Applied = uint64(d.Int64())
		case tagErrorCode:
			h.ErrorCode = Error(d.Int16())
		case tagErrorText:
			h.ErrorText = d.string(true, "")
		case tagWrongNode:
			h.WrongNode = true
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

// tags reads a tagged-field section. read must consume one field or call skipRest.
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
