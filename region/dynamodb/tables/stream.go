package tables

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// updateStream enables or disables a table's stream. Its partitions apply the change asynchronously.
func (a *Control) updateStream(t *catalog.Table, s *types.StreamSpecification) error {
	if s == nil {
		return nil
	}
	t.PruneStreams(a.now().UnixMilli())
	_, idle := t.VisibleStream()
	open := t.OpenStream()
	on := open != nil
	switch {
	case *s.StreamEnabled && on && open.Automatic && open.View == string(s.StreamViewType):
		t.Streams = slices.Clone(t.Streams)
		t.OpenStream().Automatic = false
	case *s.StreamEnabled && on && !open.Automatic:
		return awsjson.Validationf("Table already has an enabled stream: TableName: %s", t.Name)
	case *s.StreamEnabled && len(t.Streams) >= limits.MaxStreams:
		return storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: A table can have %d streams, including disabled ones whose retention has not ended: TableName: %s", limits.MaxStreams, t.Name)
	case *s.StreamEnabled:
		if on { // a replica's stream cannot be disabled, so this is the only way to another view type
			t.StopStream(a.now().UnixMilli())
		}
		t.StartStream(string(s.StreamViewType), a.now().UnixMilli())
	case t.Global != nil && t.Global.Shared(a.region):
		return awsjson.Validationf(invalid + "Disabling Stream is not allowed for a Global Table replica.")
	case !on && !idle:
		return awsjson.Validationf("Table has no stream to disable: TableName: %s", t.Name)
	default:
		t.StartVisibleStream()
		t.StopStream(a.now().UnixMilli())
	}
	t.Epoch++
	t.Status = catalog.Updating
	return nil
}

func (ds *describer) describeStream(d *tableDescription, t *catalog.Table) {
	s, _ := t.VisibleStream()
	if s == nil {
		return
	}
	d.LatestStreamArn, d.LatestStreamLabel = aws.String(streams.ARN(ds.region, ds.account, t.Name, s)), aws.String(s.Label())
	if s.ClosedMillis == 0 {
		d.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewType(s.View)}
	}
}
