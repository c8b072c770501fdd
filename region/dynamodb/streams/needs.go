package streams

import (
	"cmp"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// subject holds the request members that identify a stream.
type subject struct{ TableName, StreamArn, ShardIterator *string }

func onAllStreams(in *subject) ([]access.Need, error) {
	return []access.Need{{Resource: "table/" + cmp.Or(validate.TableName(aws.ToString(in.TableName)), "*") + "/stream/*"}}, nil
}

func onStream(in *subject) ([]access.Need, error) {
	return []access.Need{{Resource: access.Resource(aws.ToString(in.StreamArn))}}, nil
}

func (s *Streams) onIterator(in *subject) ([]access.Need, error) {
	it, err := s.redeem(in.ShardIterator)
	if err != nil {
		return nil, err
	}
	needs, err := onStream(&subject{StreamArn: &it.Stream})
	needs[0].Values = func(key string) ([]string, error) { return s.recordValues(&it.Stream, key) }
	return needs, err
}

// recordValues returns the condition keys of GetRecords. Images are whole items, so a policy that
// allows only specific attributes must not allow them.
func (s *Streams) recordValues(arn *string, key string) ([]string, error) {
	if key != "dynamodb:select" {
		return nil, nil
	}
	x, err := s.find(arn)
	if err != nil || x.stream.View == "KEYS_ONLY" {
		return nil, err
	}
	return []string{"ALL_ATTRIBUTES"}, nil
}
