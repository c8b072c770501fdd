package sqldb

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// stagingParameters are the parameters of a Redshift URL that enable COPY.
var stagingParameters = []string{"staging", "iam_role", "staging_region", "staging_endpoint"}

// These values become literals of COPY, so the patterns exclude quotes and backslashes.
var (
	stagingPattern = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])((?:/[\w=-][\w.=-]*)*)/?$`)
	rolePattern    = regexp.MustCompile(`^(default|arn:aws[a-z-]*:iam::\d{12}:role/[\w+=.@/-]+)$`)
	regionPattern  = regexp.MustCompile(`^[a-z0-9-]*$`)
)

const maxStagingURL = 512

// Bucket holds the files that Redshift loads with COPY. Each integration has a folder in it.
type Bucket struct {
	store objstore.Store
	// prefix is empty or ends with a slash.
	name, prefix string
	role, region string
}

// parseBucket removes the staging parameters from a URL's query. It returns nil if there are none.
func parseBucket(query url.Values) (*Bucket, error) {
	location, endpoint := query.Get("staging"), query.Get("staging_endpoint")
	b := &Bucket{role: query.Get("iam_role"), region: query.Get("staging_region")}
	given := false
	for _, name := range stagingParameters {
		given = given || query.Has(name)
		query.Del(name)
	}
	parts := stagingPattern.FindStringSubmatch(location)
	switch {
	case !given:
		return nil, nil
	case parts == nil || len(location) > maxStagingURL:
		return nil, fmt.Errorf("COPY needs staging=s3://BUCKET[/PREFIX], of at most %d letters, digits and the characters _.=-/", maxStagingURL)
	case !rolePattern.MatchString(b.role):
		return nil, errors.New("COPY needs iam_role=arn:aws:iam::ACCOUNT:role/NAME or iam_role=default")
	case !regionPattern.MatchString(b.region):
		return nil, errors.New("staging_region must be the name of an AWS region")
	}
	b.name, b.prefix = parts[1], strings.TrimPrefix(parts[2]+"/", "/")
	// Without meters, the stores hold nothing that needs closing.
	stores, err := objstore.Open(objstore.Config{
		URL: "s3://" + b.name, Buckets: []string{b.name}, Region: b.region, Endpoint: endpoint, PathStyle: endpoint != "",
	})
	if err != nil {
		return nil, errors.New("staging_endpoint must be an http:// or https:// URL without credentials or a query")
	}
	if b.store, err = stores.Bucket(b.name, strings.TrimSuffix(b.prefix, "/"), objstore.BucketOptions{}); err != nil {
		return nil, fmt.Errorf("staging: %w", err)
	}
	return b, nil
}

func (b *Bucket) folder(t Table) string { return b.prefix + internalPrefix + t.Owner + "/" }

func (b *Bucket) url(key string) string { return "s3://" + b.name + "/" + key }

// Check writes, lists and deletes a file in the folder of a table that has no writer yet.
func (b *Bucket) Check(ctx context.Context, t Table) error {
	if err := objstore.PutBytes(ctx, b.store, b.folder(t)+"check", nil); err != nil {
		return fmt.Errorf("write to the staging bucket: %w", err)
	}
	return b.Sweep(ctx, t, 0)
}

// Sweep deletes a table's staged files, except those younger than minAge. It is safe at any time:
// a COPY that misses one of its files fails.
func (b *Bucket) Sweep(ctx context.Context, t Table, minAge time.Duration) error {
	for o, err := range objstore.All(ctx, b.store, b.folder(t)) {
		if err == nil && (minAge == 0 || time.Since(o.Modified) >= minAge) {
			err = b.store.Delete(ctx, o.Key)
		}
		if err != nil {
			return fmt.Errorf("delete the staged files in %s: %w", b.url(b.folder(t)), err)
		}
	}
	return nil
}
