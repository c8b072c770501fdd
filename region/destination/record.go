package destination

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strconv"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Microsecond is the precision whose times have three more digits.
const Microsecond = "MICROSECOND"

// Encoder writes the journal records of one partition in DynamoDB's format for Kinesis.
type Encoder struct {
	Region    string
	Table     *schema.Table
	Group     cluster.GroupID
	Precision string
}

// Encode returns the key attributes of a record's item, and the record as JSON. A record without a
// sequence number is an item that was read from the table.
func (e Encoder) Encode(r *journal.Record) (keys item.Encoded, data []byte, err error) {
	key, err := e.Table.DecodeKey(r.Key)
	if err != nil {
		return nil, nil, err
	}
	keys = item.Encode(key)
	identity := "null"
	if r.Expired {
		identity = `{"principalId":"dynamodb.amazonaws.com","type":"Service"}`
	}
	data = awsjson.AppendString([]byte(`{"awsRegion":`), e.Region)
	data = fmt.Appendf(data, `,"eventID":"%s","eventName":"%s","userIdentity":%s,"recordFormat":"application/json","tableName":`, e.EventID(r), eventName(r), identity)
	data = awsjson.AppendString(data, e.Table.ShortName())
	if e.Table.Member() != "" { // the name alone does not tell the accounts apart
		data = awsjson.AppendString(append(data, `,"tableArn":`...), arn.Table(e.Region, "", e.Table.Name))
	}
	data = strconv.AppendInt(append(data, `,"dynamodb":{"ApproximateCreationDateTime":`...), e.timestamp(r), 10)
	total := 0
	for _, image := range []struct {
		name string
		item item.Encoded
	}{{"Keys", keys}, {"NewImage", r.New}, {"OldImage", r.Old}} {
		if image.item == nil {
			continue
		}
		size, err := image.item.Size()
		if err != nil {
			return nil, nil, err
		}
		total += size
		data = appendImage(fmt.Appendf(data, `,"%s":`, image.name), image.item)
	}
	data = fmt.Appendf(data, `,"SizeBytes":%d`, total)
	if e.Precision != "" {
		data = fmt.Appendf(data, `,"ApproximateCreationDateTimePrecision":"%s"`, e.Precision)
	}
	data = append(data, `},"eventSource":"aws:dynamodb"}`...)
	return keys, data, nil
}

// EventID is the same each time that a change is sent. The time and the version tell apart the
// changes that share a sequence number after a disk rollback.
func (e Encoder) EventID(r *journal.Record) uuid.UUID {
	if r.Seq == 0 {
		return uuid.NewSHA1(uuid.Nil, r.Version.Append(fmt.Appendf(nil, "%s/%s/item/%x/", e.Region, e.Table.ID, r.Key)))
	}
	return uuid.NewSHA1(uuid.Nil, r.Version.Append(fmt.Appendf(nil, "%s/%s/%d/%d/%d/", e.Region, e.Table.ID, e.Group, r.Seq, r.Millis)))
}

func eventName(r *journal.Record) string {
	switch {
	case r.New == nil:
		return "REMOVE"
	case r.Existed:
		return "MODIFY"
	}
	return "INSERT"
}

// timestamp never decreases for an item. Commit times have no microseconds, so the version's logical
// counter orders the changes within a millisecond.
func (e Encoder) timestamp(r *journal.Record) int64 {
	switch written := r.Version.Time; {
	case e.Precision != Microsecond:
		return r.Millis
	case written.Millis() < r.Millis:
		return r.Millis * 1000
	case written.Millis() == r.Millis:
		return r.Millis*1000 + min(int64(written.Logical()), 999)
	}
	return r.Millis*1000 + 999
}

// appendImage appends an item as DynamoDB JSON, but with binary values in base64 twice, as DynamoDB
// writes them to Kinesis. Quotes in strings are escaped and an attribute's name is followed by an
// object, so the text that is searched for can only start a binary value or set.
func appendImage(dst []byte, e item.Encoded) []byte {
	const start, quote = `{"B`, `"`
	for text := awsjson.AppendItem(nil, e); ; {
		before, rest, found := bytes.Cut(text, []byte(start))
		if dst = append(dst, before...); !found {
			return dst
		}
		dst, text = append(dst, start...), rest
		if !bytes.HasPrefix(text, []byte(`":"`)) && !bytes.HasPrefix(text, []byte(`S":[`)) {
			continue
		}
		end := bytes.IndexByte(text, '}')
		parts := bytes.Split(text[:end], []byte(quote))
		for i := 2; i < len(parts); i += 2 {
			parts[i] = base64.StdEncoding.AppendEncode(nil, parts[i])
		}
		dst, text = append(dst, bytes.Join(parts, []byte(quote))...), text[end:]
	}
}
