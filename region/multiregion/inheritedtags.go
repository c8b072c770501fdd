package multiregion

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
)

const tagsTimeout = 20 * time.Second

// InheritedTagList is the response of GET /policies/{table}/inherited-tags, in order of resource and key.
type InheritedTagList struct {
	Tags []InheritedTag `json:"tags"`
}

// InheritedTag is one tag of a replica or of its streams.
type InheritedTag struct {
	// Resource is the ARN of the table, or of one of its streams.
	Resource string `json:"resource"`
	Key      string `json:"key"`
	Value    string `json:"value"`
}

// InheritedTagsFeature shows operators the tags that a replica has inherited from its source. They restrict
// access, but ListTagsOfResource leaves them out, because DynamoDB does not copy tags to replicas.
func InheritedTagsFeature(env *service.Env) (service.Service, error) {
	tableARN := func(r *http.Request) string { return arn.Table(env.Region, env.Account, r.PathValue("table")) }
	return service.Service{Routes: []opsguard.Route{{
		Pattern: "GET /policies/{table}/inherited-tags", Class: opsguard.Operator, Action: "ListInheritedTags", ForMembers: true, Resource: tableARN,
		Handler: opsguard.JSON(tagsTimeout, http.StatusBadRequest, func(_ context.Context, r *http.Request) (any, error) {
			t, err := env.Node().Lookup(r.PathValue("table"))
			if err != nil {
				return nil, err
			}
			out := InheritedTagList{Tags: []InheritedTag{}}
			for _, label := range slices.Sorted(maps.Keys(t.InheritedTags)) {
				resource, tags := tableARN(r), t.InheritedTags[label]
				if label != "" {
					resource += "/stream/" + label
				}
				for _, key := range slices.Sorted(maps.Keys(tags)) {
					out.Tags = append(out.Tags, InheritedTag{resource, key, tags[key]})
				}
			}
			return out, nil
		}),
	}}}, nil
}
