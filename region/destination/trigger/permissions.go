package trigger

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const functionARNKey = "lambda:functionarn"

// need is a Lambda action on a resource, for a mapping to a function.
func need(action, resource, functionARN string) access.Need {
	return access.Need{Service: awsjson.Lambda.Name, Action: action, ARN: resource, Values: func(key string) ([]string, error) {
		if key == functionARNKey && functionARN != "" {
			return []string{functionARN}, nil
		}
		return nil, nil
	}}
}

// onMapping is a Lambda action on an existing mapping.
func (a *API) onMapping(action string, m Mapping) access.Need {
	n := need(action, a.mappingARN(m.UUID), m.Function)
	n.ResourceTags = access.KnownTags(m.Tags)
	return n
}

// authorized returns a mapping if the caller is allowed the request's action on it.
func (a *API) authorized(ctx context.Context, r *awsjson.Request, uuid string) (Mapping, error) {
	return a.authorizedTagging(ctx, r, uuid, Change{})
}

// authorizedTagging is authorized for a request that changes tags.
func (a *API) authorizedTagging(ctx context.Context, r *awsjson.Request, uuid string, change Change) (Mapping, error) {
	r.Resource = a.mappingARN(uuid)
	m, err := a.o.Triggers.Get(ctx, uuid)
	if err == nil && m.Member != a.member {
		m, err = Mapping{}, notFound(uuid)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return m, err
	}
	n := need(r.Operation, r.Resource, m.Function)
	n.SetTags, n.RemoveTags = change.SetTags, change.RemoveTags
	if err == nil {
		r.RelatedResource, n.ResourceTags = m.EventSourceARN, access.KnownTags(m.Tags)
		return m, access.Require(ctx, n)
	}
	// A missing mapping has no function and no tags. Callers who are limited by either must still be
	// able to see that their mapping is gone.
	limited := false
	n.Values = func(key string) ([]string, error) {
		limited = limited || key == functionARNKey
		return nil, nil
	}
	n.ResourceTags = func() (map[string]string, error) {
		limited = true
		return nil, nil
	}
	if denied := access.Require(ctx, n); denied != nil && !limited {
		return m, denied
	}
	return m, err
}

// checkTagChange applies a Deny by tags of TagResource or UntagResource to any change of a mapping's
// tags, because the setting LocalWritesOnly is a tag too. Other Denies do not govern that setting.
func (a *API) checkTagChange(ctx context.Context, m Mapping, change Change) error {
	set := maps.Clone(change.SetTags)
	maps.DeleteFunc(set, func(key, value string) bool {
		old, ok := m.Tags[key]
		return ok && old == value
	})
	removed := slices.DeleteFunc(slices.Clone(change.RemoveTags), func(key string) bool {
		_, ok := m.Tags[key]
		return !ok
	})
	var needs []access.Need
	if len(set) > 0 {
		n := a.onMapping("TagResource", m)
		n.SetTags, n.TagDenyOnly = set, true
		needs = append(needs, n)
	}
	if len(removed) > 0 {
		n := a.onMapping("UntagResource", m)
		n.RemoveTags, n.TagDenyOnly = removed, true
		needs = append(needs, n)
	}
	return access.Require(ctx, needs...)
}

// requireDelivery checks what AWS asks of an execution role: that the caller may read the whole
// stream, invoke the function and write to the on-failure destination.
func (a *API) requireDelivery(ctx context.Context, streamARN, functionARN, onFailure string) error {
	stream, err := a.parseStream(streamARN)
	if err != nil {
		return err
	}
	// The stream's resource policy may be newer than this node's catalog.
	if err := a.o.Refresh(ctx); err != nil {
		return err
	}
	const hint = " (an event source mapping acts with the permissions of its caller)"
	var needs []access.Need
	for _, action := range []string{"GetRecords", "GetShardIterator", "DescribeStream"} {
		needs = append(needs, access.Need{Action: action, Resource: "table/" + stream.table + "/stream/" + stream.label, Hint: hint})
	}
	needs[0].AllItems = true
	needs[0].Values = func(key string) ([]string, error) {
		if key != "dynamodb:select" || a.hasOnlyKeys(stream) {
			return nil, nil
		}
		return []string{"ALL_ATTRIBUTES"}, nil
	}
	if a.operator {
		var own []access.Need
		for _, n := range needs {
			own = append(own, access.OfOperator(n, streamARN)...)
		}
		needs = own
	}
	needs = append(needs, access.Need{Service: awsjson.Lambda.Name, Action: "InvokeFunction", ARN: functionARN, Hint: hint})
	if onFailure != "" {
		path, ok := strings.CutPrefix(onFailure, arn.S3Prefix)
		if !ok {
			return invalidf("The on-failure destination must be a bucket: arn:aws:s3:::BUCKET or arn:aws:s3:::BUCKET/PREFIX. SQS, SNS and Kafka are not supported")
		}
		bucket, prefix, _ := strings.Cut(strings.TrimSuffix(path, "/")+"/aws/lambda/", "/")
		needs = append(needs, access.WriteObjects(bucket, prefix)...)
	}
	return access.Require(ctx, needs...)
}

// hasOnlyKeys is false for a stream that cannot be found, which demands more of the caller.
func (a *API) hasOnlyKeys(stream streamName) bool {
	t, err := a.o.Lookup(stream.table)
	if err != nil {
		return false
	}
	for i := range t.Streams {
		if s := &t.Streams[i]; s.Label() == stream.label {
			return s.View == "KEYS_ONLY"
		}
	}
	return false
}

// create stores a mapping if the caller may have its records delivered.
func (a *API) create(ctx context.Context, req CreateRequest) (Mapping, error) {
	if err := a.requireDelivery(ctx, req.EventSourceARN, *req.Function, valueOr(req.OnFailure, "")); err != nil {
		return Mapping{}, err
	}
	planned := Mapping{UUID: "*"}
	planned.Function = *req.Function
	if err := a.checkTagChange(ctx, planned, Change{SetTags: req.SetTags}); err != nil {
		return Mapping{}, err
	}
	return a.o.Triggers.Create(ctx, req)
}

// update changes m if the caller may have its records delivered afterwards. A concurrent update
// gains nothing: the stream is fixed, and whoever sets a function or a bucket is checked for it.
func (a *API) update(ctx context.Context, m Mapping, change Change) (Mapping, error) {
	if err := a.requireDelivery(ctx, m.EventSourceARN, valueOr(change.Function, m.Function), valueOr(change.OnFailure, m.OnFailure)); err != nil {
		return m, err
	}
	check := change.Check
	change.Check = func(current Mapping) error {
		if check != nil {
			if err := check(current); err != nil {
				return err
			}
		}
		return a.checkTagChange(ctx, current, change)
	}
	return a.o.Triggers.Update(ctx, m.UUID, change)
}

func valueOr(s *string, fallback string) string {
	if s == nil {
		return fallback
	}
	return *s
}
