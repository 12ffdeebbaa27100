package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"slices"
)

// Password-based encryption. The weak algorithms here only read files that already use them.

const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oidJKSKey = "1.3.6.1.4.1.42.2.17.1.1"

	maxIterations = 5_000_000 // as in Java
	maxKeySize    = 128
)

// hashes has the identifiers of each digest and of its HMAC.
var hashes = map[string]func() hash.Hash{
	"1.2.840.113549.2.5": md5.New,

	"1.3.14.3.2.26": sha1.New, "1.2.840.113549.2.7": sha1.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224, "1.2.840.113549.2.8": sha256.New224,
	"2.16.840.1.101.3.4.2.1": sha256.New, "1.2.840.113549.2.9": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384, "1.2.840.113549.2.10": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New, "1.2.840.113549.2.11": sha512.New,
	"2.16.840.1.101.3.4.2.5": sha512.New512_224, "1.2.840.113549.2.12": sha512.New512_224,
	"2.16.840.1.101.3.4.2.6": sha512.New512_256, "1.2.840.113549.2.13": sha512.New512_256,
}

type decryptFunc func(key, iv, data []byte) ([]byte, error)

// pbes2Ciphers are the ciphers of PBES2 (RFC 8018).
var pbes2Ciphers = map[string]struct {
	decrypt decryptFunc
	keySize int
}{
	"2.16.840.1.101.3.4.1.2":  {withCBC(aes.NewCipher), 16},
	"2.16.840.1.101.3.4.1.22": {withCBC(aes.NewCipher), 24},
	"2.16.840.1.101.3.4.1.42": {withCBC(aes.NewCipher), 32},
	"1.2.840.113549.3.7":      {withCBC(des.NewTripleDESCipher), 24},
}

// legacySchemes are those whose parameters are a salt and an iteration count.
var legacySchemes = map[string]struct {
	derive  func(d derivation, keySize int) (key, iv []byte)
	decrypt decryptFunc
	keySize int
}{
	"1.2.840.113549.1.12.1.1": {derivation.derivePKCS12Key, decryptRC4, 16},
	"1.2.840.113549.1.12.1.2": {derivation.derivePKCS12Key, decryptRC4, 5},
	"1.2.840.113549.1.12.1.3": {derivation.derivePKCS12Key, withCBC(des.NewTripleDESCipher), 24},
	"1.2.840.113549.1.12.1.5": {derivation.derivePKCS12Key, withCBC(newRC2), 16},
	"1.2.840.113549.1.12.1.6": {derivation.derivePKCS12Key, withCBC(newRC2), 5},
	"1.2.840.113549.1.5.3":    {derivation.derivePBES1Key, withCBC(des.NewCipher), 8},
	"1.3.6.1.4.1.42.2.19.1":   {derivation.deriveJCEKSKey, withCBC(des.NewTripleDESCipher), 24},
}

func newAlgorithmError(algorithm value) error {
	return fmt.Errorf("unsupported algorithm %.100s: export the file again with AES-CBC, PBKDF2 and SHA-256, or %s",
		algorithm.kind(), convertKeyHint)
}

// decrypt returns the ASN.1 sequence that data is the encryption of.
func decrypt(algorithm value, data []byte, password string) (plain []byte, err error) {
	switch algorithm.kind() {
	case oidPBES2:
		plain, err = decryptPBES2(algorithm.at(1, 0), algorithm.at(1, 1), data, password)
	case oidJKSKey:
		plain, err = decryptJKSKey(data, password)
	default:
		plain, err = decryptLegacy(algorithm, data, password)
	}
	if err != nil {
		return nil, err
	}
	// A wrong password can result in valid padding.
	if v := parseBER(plain); v.tag != tagSequence || len(v.encoded) != len(plain) {
		return nil, ErrPassword
	}
	return plain, nil
}

func decryptPBES2(kdf, encryption value, data []byte, password string) ([]byte, error) {
	c, ok := pbes2Ciphers[encryption.kind()]
	if !ok {
		return nil, newAlgorithmError(encryption)
	}
	key, err := derivePBKDF2(kdf, password, c.keySize)
	if err != nil {
		return nil, err
	}
	return c.decrypt(key, encryption.at(1).octets(), data)
}

func decryptLegacy(algorithm value, data []byte, password string) ([]byte, error) {
	scheme, ok := legacySchemes[algorithm.kind()]
	if !ok {
		return nil, newAlgorithmError(algorithm)
	}
	d, err := newDerivation(password, algorithm.at(1, 0), algorithm.at(1, 1))
	if err != nil {
		return nil, err
	}
	key, iv := scheme.derive(d, scheme.keySize)
	plain, err := scheme.decrypt(key, iv, data)
	if password == "" && parseBER(plain).tag != tagSequence {
		return decryptLegacy(algorithm, data, absentPassword)
	}
	return plain, err
}

func withCBC(newBlock func(key []byte) (cipher.Block, error)) decryptFunc {
	return func(key, iv, data []byte) ([]byte, error) {
		block, err := newBlock(key)
		if err != nil {
			return nil, err
		}
		if len(iv) != block.BlockSize() || len(data) == 0 || len(data)%len(iv) != 0 {
			return nil, errors.New("malformed encrypted data")
		}
		plain := make([]byte, len(data))
		cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
		last := plain[len(plain)-1:]
		plain, padded := bytes.CutSuffix(plain, bytes.Repeat(last, int(last[0])))
		if !padded {
			return nil, ErrPassword
		}
		return plain, nil
	}
}

func decryptRC4(key, _, data []byte) ([]byte, error) {
	stream, err := rc4.NewCipher(key)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	stream.XORKeyStream(plain, data)
	return plain, nil
}

// derivation is the input of a key derivation function.
type derivation struct {
	password   string
	salt       []byte
	iterations int
}

func newDerivation(password string, salt, iterations value) (derivation, error) {
	count := decodeUint(iterations.content)
	if count > maxIterations {
		return derivation{}, fmt.Errorf("more than %d iterations: export the file again with fewer", maxIterations)
	}
	return derivation{password, salt.octets(), max(1, int(count))}, nil
}

// derivePBKDF2 returns a key of size bytes, unless the parameters have a size.
func derivePBKDF2(kdf value, password string, size int) ([]byte, error) {
	parameters := kdf.at(1).children
	if kdf.kind() != oidPBKDF2 || len(parameters) < 2 {
		return nil, newAlgorithmError(kdf)
	}
	d, err := newDerivation(password, parameters[0], parameters[1])
	if err != nil {
		return nil, err
	}
	newHash := sha1.New
	for _, optional := range parameters[2:] {
		if optional.tag == tagInteger {
			// The lower bound keeps a forged file from choosing a MAC key that can be guessed.
			size = int(min(max(decodeUint(optional.content), aes.BlockSize), maxKeySize))
		} else if newHash = hashes[optional.kind()]; newHash == nil {
			return nil, newAlgorithmError(optional)
		}
	}
	return pbkdf2.Key(newHash, d.password, d.salt, d.iterations, size)
}

// iterate hashes input repeatedly, with suffix appended in each round.
func (d derivation) iterate(h hash.Hash, input, suffix []byte) []byte {
	sum := bytes.Clone(input)
	for range d.iterations {
		h.Reset()
		h.Write(sum)
		h.Write(suffix)
		sum = h.Sum(sum[:0])
	}
	return sum
}

func (d derivation) derivePBES1Key(size int) (key, iv []byte) {
	sum := d.iterate(md5.New(), append([]byte(d.password), d.salt...), nil)
	return sum[:size], sum[size:]
}

// deriveJCEKSKey implements Java's PBEWithMD5AndTripleDES.
func (d derivation) deriveJCEKSKey(size int) (key, iv []byte) {
	half := len(d.salt) / 2
	sum := slices.Concat(d.iterate(md5.New(), d.salt[:half], []byte(d.password)),
		d.iterate(md5.New(), d.salt[half:], []byte(d.password)))
	return sum[:size], sum[size:]
}

// What derivePKCS12 derives.
const (
	purposeKey = 1 + iota
	purposeIV
	purposeMAC
)

// absentPassword is Java's notation for an empty password that is encoded without its terminator, as some tools do.
const absentPassword = "\x00"

func (d derivation) derivePKCS12Key(size int) (key, iv []byte) {
	return d.derivePKCS12(sha1.New, purposeKey, size), d.derivePKCS12(sha1.New, purposeIV, des.BlockSize)
}

// derivePKCS12 implements RFC 7292, appendix B.2.
func (d derivation) derivePKCS12(newHash func() hash.Hash, purpose byte, size int) []byte {
	h := newHash()
	blockSize := h.BlockSize()
	fillBlocks := func(pattern []byte) (filled []byte) {
		for i := 0; i < len(pattern) || i%blockSize != 0; i++ {
			filled = append(filled, pattern[i%len(pattern)])
		}
		return filled
	}
	input := fillBlocks(d.salt)
	if d.password != absentPassword {
		input = append(input, fillBlocks(encodeUTF16(d.password+"\x00"))...)
	}
	var key []byte
	for len(key) < size {
		sum := d.iterate(h, append(fillBlocks([]byte{purpose}), input...), nil)
		key = append(key, sum...)
		addend := fillBlocks(sum)
		for block := range slices.Chunk(input, blockSize) {
			carry := 1
			for i := blockSize - 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i] = byte(carry)
				carry >>= 8
			}
		}
	}
	return key[:size]
}
