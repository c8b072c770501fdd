package access

import (
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Nodes reach the object store with their own credentials, so the caller's S3 permissions are
// checked here, once, for every key that the request could touch.

const (
	listBucket = "ListBucket"
)

// Objects is the keys of a bucket that start with a prefix.
type Objects struct{ Bucket, Prefix string }

// WriteObjects is the needs of a request that writes keys starting with prefix.
func WriteObjects(bucket, prefix string) []Need {
	return []Need{{Action: "PutObject", Objects: &Objects{bucket, prefix}, Related: true}}
}

// ReadObjects is the needs of a request that lists and reads the keys starting with prefix.
func ReadObjects(bucket, prefix string) []Need {
	objects := &Objects{bucket, prefix}
	return []Need{{Action: listBucket, Objects: objects}, {Action: "GetObject", Objects: objects, Related: true}}
}

// decideObjects authorizes an S3 action. Only identity-based policies count.
func (g *Guard) decideObjects(r *awsjson.Request, n *Need) error {
	request := policy.Request{Action: "s3:" + n.Action, Resource: arn.S3Prefix + n.Objects.Bucket, Caller: r.Caller}
	if n.Action != listBucket {
		request.Resource += "/" + n.Objects.Prefix
		request.Prefix = true
	}
	request.Values = func(key string) ([]string, error) {
		if key == "s3:prefix" {
			return known(n.Objects.Prefix, n.Action == listBucket)
		}
		return g.values(r, &Need{Action: r.Operation}, key)
	}
	decision, err := policy.Decide(r.Caller.Policies, &request)
	if err != nil || decision == policy.Allowed {
		return err
	}
	why := " because no identity-based policy allows the " + request.Action + " action"
	if decision == policy.Denied {
		why = policy.ExplainDenial(&request)
	}
	if request.Prefix {
		request.Resource += "*"
	}
	return refuse(r, &request, why)
}
