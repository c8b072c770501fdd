package kinesis

import (
	"crypto/sha256"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// encoder writes the journal records of one partition as entries of PutRecords.
type encoder destination.Encoder

func (e encoder) entry(r *journal.Record) (types.PutRecordsRequestEntry, error) {
	keys, data, err := destination.Encoder(e).Encode(r)
	hash := sha256.Sum256(keys)
	return types.PutRecordsRequestEntry{Data: data, PartitionKey: aws.String(fmt.Sprintf("%X", hash[:16]))}, err
}
