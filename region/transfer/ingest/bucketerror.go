package ingest

import (
	"errors"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// BucketError fails an export or an import, with DynamoDB's FailureCode, if its bucket has refused a
// request. Outages are retried, and so is a node without an object store, since another may have one.
func BucketError(err error) error {
	switch {
	case job.IsPermanent(err), errors.Is(err, objstore.ErrNotConfigured):
		return err
	case errors.Is(err, objstore.ErrNoBucket):
		return job.Fail("S3NoSuchBucket", err)
	case errors.Is(err, objstore.ErrDenied):
		return job.Fail("S3AccessDenied", err)
	case objstore.Permanent(err):
		return job.Fail("S3InvalidRequest", err)
	}
	return err
}
