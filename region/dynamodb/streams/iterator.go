package streams

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

const (
	// iteratorLifetime is how long an iterator may be used.
	iteratorLifetime = 15 * time.Minute
	// maxIteratorLength is the API's limit. The longest table name needs about half of it.
	maxIteratorLength = 2048
)

// iterator is a position in a shard. Its text is the stream's ARN, a vertical bar, and its JSON in base64.
type iterator struct {
	Stream string          `json:"s"`
	Group  cluster.GroupID `json:"g"`
	// Next is the number of the next event.
	Next   uint64 `json:"n"`
	Millis int64  `json:"t"`
	// Through is a time that the event before Next does not exceed. It is 0 at the start of a shard, and in
	// the iterators of release 1.0.0, which ignores it.
	Through int64 `json:"r,omitempty"`
}

// issue encodes an iterator that is valid from now on.
func (s *Streams) issue(it iterator) *string {
	it.Millis = s.Now().UnixMilli()
	data, err := json.Marshal(it)
	if err != nil {
		panic(err) // numbers and a string
	}
	return aws.String(it.Stream + "|" + base64.URLEncoding.EncodeToString(data))
}

// redeem decodes an iterator. Authorization and reading both use the encoded stream, and a prefix that names
// another is an error. Release 1.0.0 omits the prefix for a reader that began without one.
func (s *Streams) redeem(text *string) (iterator, error) {
	var c validate.Set
	if c.Present(text != nil, "shardIterator"); text == nil {
		return iterator{}, c.Err()
	}
	invalid := func() (iterator, error) { return iterator{}, awsjson.Validationf("Invalid ShardIterator") }
	if len(*text) > maxIteratorLength {
		return invalid()
	}
	bar := strings.LastIndexByte(*text, '|')
	var it iterator
	data, err := base64.URLEncoding.DecodeString((*text)[bar+1:])
	if err != nil || json.Unmarshal(data, &it) != nil || it.Stream == "" || bar >= 0 && (*text)[:bar] != it.Stream {
		return invalid()
	}
	if s.Now().UnixMilli()-it.Millis > iteratorLifetime.Milliseconds() {
		return iterator{}, awsjson.NewException("ExpiredIteratorException", "Iterator expired. The iterator was created more than 15 minutes ago.")
	}
	return it, nil
}
