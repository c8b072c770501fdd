package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// An object is:
//
//	magic     "RTAR"
//	version   1 byte
//	key       length and ID of the archive key; empty if not encrypted
//	size      uvarint, of the payload
//	body      the payload, compressed with zstd, then sealed
//	checksum  SHA-256 of the object's name and all of the above
//
// The checksum and the seal cover the name, so one object cannot pass for another.
// Later versions keep magic, version and checksum.
const (
	magic         = "RTAR"
	formatVersion = 1

	maxPayloadBytes = 64 << 20
	maxObjectBytes  = maxPayloadBytes + 1<<20
)

// compressor allocates its buffers on first use.
type compressor struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

func newCompressor() compressor {
	return compressor{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2),
				zstd.WithWindowSize(1<<20), zstd.WithEncoderCRC(false))
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxPayloadBytes), zstd.WithDecodeAllCapLimit(true))
		}),
	}
}

func checksum(name string, content []byte) []byte {
	h := sha256.New()
	h.Write(codec.AppendBytes(nil, name))
	h.Write(content)
	return h.Sum(nil)
}

// objectStore reads and writes objects in this format.
type objectStore struct {
	store objstore.Store
	keys  *keyring
	zstd  compressor
	// pace and acceptUnencrypted are as in Config.
	pace              func(context.Context) error
	acceptUnencrypted bool
}

// put stores an object and returns its checksum. It is encrypted with a key of region.
func (s *objectStore) put(ctx context.Context, region, name string, payload []byte) ([]byte, error) {
	key, err := s.keys.current(ctx, region)
	if err != nil {
		return nil, err
	}
	return s.putWith(ctx, key, name, payload)
}

func (s *objectStore) putWith(ctx context.Context, key archiveKey, name string, payload []byte) ([]byte, error) {
	if len(payload) > maxPayloadBytes {
		return nil, invalid("%s would have %d bytes, above the limit of %d", name, len(payload), maxPayloadBytes)
	}
	encoder, err := s.zstd.encoder()
	if err != nil {
		return nil, err
	}
	data := append(make([]byte, 0, len(payload)/2+256), magic...)
	data = codec.AppendBytes(append(data, formatVersion), key.id)
	data = binary.AppendUvarint(data, uint64(len(payload)))
	header, about := len(data), checksum(name, data)
	data = key.sealer.Seal(encoder.EncodeAll(payload, data), header, about)
	sum := checksum(name, data)
	if err := objstore.PutBytes(ctx, s.store, name, append(data, sum...)); err != nil {
		return nil, fmt.Errorf("write %s: %w", name, err)
	}
	return sum, nil
}

// object is a downloaded object whose checksum is correct.
type object struct {
	name string
	// keyID is empty if the object is not encrypted.
	keyID        string
	size         uint64
	header, body []byte
	// referenced says that the reader knew its checksum beforehand.
	referenced bool
}

// getObject downloads an object. If sum is not nil, it must be the object's checksum.
func (s *objectStore) getObject(ctx context.Context, name string, sum []byte) (object, error) {
	if sum != nil { // table data: a task that fails here has to download it again
		ctx = objstore.WithRetries(ctx, s.pace)
	}
	data, err := download(ctx, s.store, name)
	if err != nil {
		return object{}, err
	}
	if !bytes.HasSuffix(data, sum) {
		return object{}, damaged(name, "checksum mismatch")
	}
	o, err := parseObject(name, data)
	o.referenced = len(sum) == sha256.Size
	return o, err
}

// get returns an object's payload, and whether it was encrypted.
func (s *objectStore) get(ctx context.Context, name string, sum []byte) (payload []byte, encrypted bool, err error) {
	o, err := s.getObject(ctx, name, sum)
	if err != nil {
		return nil, false, err
	}
	payload, err = s.payloadOf(ctx, o)
	return payload, o.keyID != "", err
}

// trusts reports whether an object may be used. A referenced one is as authentic as the manifest or pin that leads
// to it, so an encrypted archive can keep its older, unencrypted data. Presence records are never encrypted.
func (s *objectStore) trusts(o object) bool {
	return o.keyID != "" || o.referenced || len(s.keys.keys) == 0 || s.acceptUnencrypted || strings.HasPrefix(o.name, presenceArea)
}

func (s *objectStore) payloadOf(ctx context.Context, o object) ([]byte, error) {
	if !s.trusts(o) {
		return nil, fmt.Errorf("%w (archive object %s)", ErrUnencrypted, o.name) // the status cuts off a long text
	}
	key, err := s.keys.open(ctx, o.keyID)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", o.name, err)
	}
	return s.decode(o, key)
}

func download(ctx context.Context, store objstore.Store, name string) ([]byte, error) {
	var data []byte
	r, err := store.Get(ctx, name, 0, -1)
	if err == nil {
		defer r.Close()
		data, err = io.ReadAll(io.LimitReader(r, maxObjectBytes))
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, &ObjectError{name, ErrMissing}
	}
	if errors.Is(err, io.EOF) {
		// A closed connection must not look like the end of an iterator.
		return nil, fmt.Errorf("read %s: %v", name, err)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}

func parseObject(name string, data []byte) (object, error) {
	end := len(data) - sha256.Size
	if end <= len(magic) || !bytes.HasPrefix(data, []byte(magic)) || !bytes.Equal(checksum(name, data[:end]), data[end:]) {
		return object{}, damaged(name, "checksum mismatch")
	}
	r := codec.Reader{Rest: data[len(magic):end]}
	if v := r.Byte(); v != formatVersion {
		return object{}, &ObjectError{name, fmt.Errorf("%w: it has version %d and this binary supports %d", ErrVersion, v, formatVersion)}
	}
	o := object{name: name, keyID: string(r.Bytes()), size: r.Uvarint()}
	if r.Failed() || o.size > maxPayloadBytes || o.keyID != "" && !keyIDPattern.MatchString(o.keyID) {
		return object{}, damaged(name, "invalid header")
	}
	o.header, o.body = data[:end-len(r.Rest)], r.Rest
	return o, nil
}

// decode decrypts and decompresses an object.
func (s *objectStore) decode(o object, key archiveKey) ([]byte, error) {
	body, err := key.sealer.Open(o.body, checksum(o.name, o.header))
	if err != nil {
		return nil, damaged(o.name, err)
	}
	decoder, err := s.zstd.decoder()
	if err != nil {
		return nil, err
	}
	payload, err := decoder.DecodeAll(body, make([]byte, 0, o.size))
	if err != nil || uint64(len(payload)) != o.size {
		return nil, damaged(o.name, "decompression failed")
	}
	return payload, nil
}

func (s *objectStore) putJSON(ctx context.Context, region, name string, v any) ([]byte, error) {
	payload, err := json.Marshal(v)
	if err != nil {
		return nil, invalid("encode %s: %v", name, err)
	}
	return s.put(ctx, region, name, payload)
}

func (s *objectStore) getJSON(ctx context.Context, name string, sum []byte, v any) error {
	payload, _, err := s.get(ctx, name, sum)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(payload, v); err != nil {
		return damaged(name, err)
	}
	return nil
}

// isMissing reports whether err says that the named object, not its key, does not exist.
func isMissing(err error, name string) bool {
	e, ok := errors.AsType[*ObjectError](err)
	return ok && e.Key == name && errors.Is(e, ErrMissing)
}
