package streams

import (
	"cmp"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/region/access"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/constraint"
)

// subject is the members of requests that say which stream they are about.
type subject struct{ TableName, StreamArn, ShardIterator *string }

// resource is the stream; ListStreams is about all of a table, or of every table.
func (s *Streams) resource(in *subject, name string) (string, error) {
	switch name {
	case "ListStreams":
		return "table/" + cmp.Or(constraint.TableName(aws.ToString(in.TableName)), "*") + "/stream/*", nil
	case "GetRecords":
		it, err := s.redeem(in.ShardIterator)
		if err != nil {
			return "", err
		}
		in.StreamArn = &it.Stream
	}
	arn, _ := constraint.ParseARN(aws.ToString(in.StreamArn))
	return arn.Resource, nil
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

// Needs is what the requests of each operation do.
func (s *Streams) Needs() access.Needs {
	needs := access.Needs{}
	for _, name := range []string{"ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"} {
		needs[targetPrefix+name] = func(body []byte) ([]access.Need, error) {
			in := new(subject)
			if err := awsjson.Unmarshal(body, in); err != nil {
				return nil, err
			}
			resource, err := s.resource(in, name)
			need := access.Need{Action: name, Resource: resource}
			if name == "GetRecords" && err == nil {
				need.Values = func(key string) ([]string, error) { return s.recordValues(in.StreamArn, key) }
			}
			return []access.Need{need}, err
		}
	}
	return needs
}
