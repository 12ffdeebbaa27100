package keystore

import (
	"crypto/sha1"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
)

const (
	jksMagic   = "\xfe\xed\xfe\xed"
	jceksMagic = "\xce\xce\xce\xce"
	// jksSalt is a part of the input of the integrity check.
	jksSalt = "Mighty Aphrodite"

	privateKeyEntry  = 1
	certificateEntry = 2
	secretKeyEntry   = 3 // only in JCEKS
)

// jksReader reads Java's DataOutput encoding. After a failure, reads return zero values.
type jksReader struct {
	rest    []byte
	version uint64
	failed  bool
}

func (r *jksReader) read(n uint64) []byte {
	if r.failed || n > uint64(len(r.rest)) {
		r.failed = true
		return nil
	}
	data := r.rest[:n]
	r.rest = r.rest[n:]
	return data
}

func (r *jksReader) readUint(size uint64) uint64 { return decodeUint(r.read(size)) }
func (r *jksReader) readString() string          { return string(r.read(r.readUint(2))) }
func (r *jksReader) readBytes() []byte           { return r.read(r.readUint(4)) }

// repeat reads a count of size bytes, and calls readElement as often.
func (r *jksReader) repeat(size uint64, readElement func()) {
	for n := r.readUint(size); n > 0 && !r.failed; n-- {
		readElement()
	}
}

func parseJKS(data []byte, password string) (*Store, error) {
	s := &Store{Format: JKS}
	r := &jksReader{rest: data[len(jksMagic):]}
	r.version = r.readUint(4)
	r.repeat(4, func() { r.readEntry(s) })
	content := data[:len(data)-len(r.rest)]
	want := r.read(sha1.Size)
	if r.failed {
		return nil, errors.New("truncated or invalid JKS or JCEKS file: if keytool can read it, " + convertStoreHint)
	}
	sum := sha1.Sum(slices.Concat(encodeUTF16(password), []byte(jksSalt), content))
	if password != "" && subtle.ConstantTimeCompare(sum[:], want) != 1 {
		return nil, ErrPassword
	}
	return s, nil
}

func (r *jksReader) readEntry(s *Store) {
	kind := r.readUint(4)
	alias := r.readString()
	name := nameEntry(alias)
	r.read(8) // the time of creation
	switch kind {
	case privateKeyEntry:
		key := newKey(name, alias, r.readBytes())
		r.repeat(4, func() {
			position := len(key.Certificates) + 1
			c := &Certificate{Name: fmt.Sprintf("certificate %d of %s", position, name), DER: r.readCertificate(), Trusted: position == 1}
			key.Certificates = append(key.Certificates, c)
		})
		s.Keys = append(s.Keys, key)
		s.Certificates = append(s.Certificates, key.Certificates...)
	case certificateEntry:
		s.Certificates = append(s.Certificates, &Certificate{Name: name, DER: r.readCertificate(), Trusted: true})
	case secretKeyEntry:
		r.read(4) // the header of an object stream
		r.skipObject(0)
		s.skip(name, secretKeyReason)
	default:
		r.failed = true
	}
}

func (r *jksReader) readCertificate() []byte {
	if r.version > 1 {
		r.readString() // the type
	}
	return r.readBytes()
}

// Type codes of Java's object serialization.
const (
	javaNull = 0x70 + iota
	javaReference
	javaClass
	javaObject
	javaString
	javaArray
)

// skipObject skips a part of a serialized SealedObject, which has no length. All its fields are strings or byte arrays.
// For a class, it returns the number of fields, including inherited ones.
func (r *jksReader) skipObject(depth int) (fields int) {
	r.failed = r.failed || depth > maxDepth
	switch r.readUint(1) {
	case javaNull:
	case javaReference:
		r.read(4)
	case javaString:
		r.readString()
	case javaArray:
		r.skipObject(depth + 1)
		r.readBytes()
	case javaObject:
		for range r.skipObject(depth + 1) {
			r.skipObject(depth + 1)
		}
	case javaClass:
		r.readString()
		r.read(9) // the version and flags
		r.repeat(2, func() {
			r.read(1) // the kind of field, which its name and its type follow
			r.readString()
			r.skipObject(depth + 1)
			fields++
		})
		r.read(1) // the end of the annotations, which the superclass follows
		fields += r.skipObject(depth + 1)
	default:
		r.failed = true
	}
	return fields
}

// decryptJKSKey decrypts data that consists of a salt, the key XORed with a chain of digests, and a checksum.
func decryptJKSKey(data []byte, password string) ([]byte, error) {
	if len(data) < 2*sha1.Size {
		return nil, ErrPassword
	}
	secret := encodeUTF16(password)
	end := len(data) - sha1.Size
	plain := slices.Clone(data[sha1.Size:end])
	stream := [sha1.Size]byte(data)
	for block := range slices.Chunk(plain, sha1.Size) {
		stream = sha1.Sum(slices.Concat(secret, stream[:]))
		subtle.XORBytes(block, block, stream[:])
	}
	if sha1.Sum(slices.Concat(secret, plain)) != [sha1.Size]byte(data[end:]) {
		return nil, ErrPassword
	}
	return plain, nil
}
