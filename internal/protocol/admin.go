package protocol

import "fmt"

// AdminClientPrefix begins the software name of a client to which ApiVersions lists Admin. Other clients see only Kafka's APIs.
const AdminClientPrefix = "jocko"

// ConsoleClientID is the client ID of the web console, which only looks at what applications do. No fault rule of a test matches its
// requests, its denials are no lockouts, and it does not count as a user of a topic that is about to be deleted.
const ConsoleClientID = "jocko-console"

// PasswordCheckClientID is the client ID of a login that only tests whether a password is the current one. Its failure is audited, but is
// no lockout.
const PasswordCheckClientID = "jocko-password-check"

// ErrOutdatedTool rejects a request in which the tools of 1.0.0 carried an admin operation. Its code is one that they neither
// retry nor take for the answer of a cluster that lacks a feature.
var ErrOutdatedTool = Reject(ErrInvalidRequest,
	"This jocko tool is older than the cluster, which no longer accepts its request. Upgrade the tool to the version of the cluster.")

// NewAdminEnvelope returns an AdminRequest that carries the latest version of an operation's request.
func NewAdminEnvelope(operation Message, timeoutMs int32) *AdminRequest {
	key := operation.Key()
	return &AdminRequest{
		Operation: int16(key), OperationVersion: key.MaxVersion(), TimeoutMs: timeoutMs, Body: encodeBody(operation, key.MaxVersion()),
	}
}

// OperationKey returns the key of the operation in the envelope. It fails with UNSUPPORTED_VERSION if this build does not know
// the operation or its version.
func (m *AdminRequest) OperationKey() (Key, error) {
	key := Key(m.Operation)
	isKnown := key.IsAdminOperation() && key.Valid()
	if !isKnown || m.OperationVersion < key.MinVersion() || m.OperationVersion > key.MaxVersion() {
		return 0, Reject(ErrUnsupportedVersion, fmt.Sprintf(
			"A node runs an older version of Jocko than this tool, and does not know version %d of admin operation %d. Upgrade every node.",
			m.OperationVersion, m.Operation))
	}
	return key, nil
}

// Open returns the operation's request, which does not alias the envelope. It fails like OperationKey, or with INVALID_REQUEST.
func (m *AdminRequest) Open() (Message, error) {
	key, err := m.OperationKey()
	if err != nil {
		return nil, err
	}
	operation := key.NewRequest()
	if err := decodeBody(m.Body, operation, m.OperationVersion); err != nil {
		return nil, Reject(ErrInvalidRequest, fmt.Sprintf("The %v request is malformed: %v.", key, err))
	}
	return operation, nil
}

// NewAdminAnswer returns the response to an envelope whose operation has the given version. Either the operation's response or
// its error may be nil.
func NewAdminAnswer(response Message, version int16, err error) *AdminResponse {
	answer := new(AdminResponse)
	answer.ErrorCode, answer.ErrorMessage = CodeAndText(err)
	if response != nil {
		answer.Body = encodeBody(response, version)
	}
	return answer
}

// DecodeBody overwrites response with the operation's response to an envelope from NewAdminEnvelope. It leaves response as it
// is if an error has come without one. It does not return that error.
func (m *AdminResponse) DecodeBody(response Message) error {
	if m.ErrorCode != 0 && len(m.Body) == 0 {
		return nil
	}
	if err := decodeBody(m.Body, response, response.Key().MaxVersion()); err != nil {
		return fmt.Errorf("%v response: %w", response.Key(), err)
	}
	return nil
}

func encodeBody(m Message, version int16) []byte {
	e := NewEncoder()
	m.Encode(e, version)
	return e.Bytes()
}

func decodeBody(body []byte, m Message, version int16) error {
	d := NewDecoder(body)
	d.Copy = true
	return m.Decode(d, version)
}
