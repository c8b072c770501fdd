package objstore

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// Version is a stored version of an object.
type Version struct {
	// Key is the full key in the bucket.
	Key, ID string
}

// ArchiveVersions lists all that S3 holds under a prefix of the archive, including what a versioned
// bucket keeps of deleted objects. It returns nothing for a folder, or a server without versioning.
func (s *Stores) ArchiveVersions(ctx context.Context, prefix string) (versions []Version, _ error) {
	if s.s3 == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	client, err := s.s3.get(ctx)
	if err != nil {
		return nil, err
	}
	for in := (&s3.ListObjectVersionsInput{Bucket: &s.bucket, Prefix: new(s.prefix + ArchivePrefix + prefix)}); ; {
		out, err := client.ListObjectVersions(ctx, in)
		if errorCode(err) == "NotImplemented" {
			return nil, nil
		} else if err != nil {
			return nil, s3Bucket{name: s.bucket}.translate(*in.Prefix, err)
		}
		for _, v := range out.Versions {
			versions = append(versions, Version{aws.ToString(v.Key), aws.ToString(v.VersionId)})
		}
		if !aws.ToBool(out.IsTruncated) {
			return versions, nil
		}
		if aws.ToString(out.NextKeyMarker) == "" {
			return nil, fmt.Errorf("s3://%s/%s: the server truncated a listing without a marker", s.bucket, *in.Prefix)
		}
		in.KeyMarker, in.VersionIdMarker = out.NextKeyMarker, out.NextVersionIdMarker
	}
}
