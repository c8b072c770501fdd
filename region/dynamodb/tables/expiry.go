package tables

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// ttlWait is how long UpdateTimeToLive waits for a change to take effect. Clients therefore see
// ENABLING or DISABLING only while a partition or a replica is unreachable or behind.
const ttlWait = 3 * time.Second

// ttlInEffect reports whether a table's TTL setting has replaced all earlier ones, waiting for
// that up to a timeout.
func (a *Control) ttlInEffect(ctx context.Context, t *catalog.Table, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return a.awaitTTL == nil || a.awaitTTL(ctx, t) == nil
}

func (a *Control) describeTimeToLive(ctx context.Context, in *dynamodb.DescribeTimeToLiveInput) (*dynamodb.DescribeTimeToLiveOutput, error) {
	a.CatchUp(ctx) // another node may just have enabled TTL
	t, err := a.settingsOf(in.TableName)
	if err != nil {
		return nil, err
	}
	if t.Status == catalog.Creating || t.Status == catalog.Deleting {
		return nil, awsjson.Validationf("Cannot describe time to live while table is in %s state: Current table state is %[1]s", t.Status)
	}
	d := &types.TimeToLiveDescription{TimeToLiveStatus: types.TimeToLiveStatusDisabled}
	if t.Expires != "" {
		d.TimeToLiveStatus, d.AttributeName = types.TimeToLiveStatusEnabled, aws.String(t.Expires)
	}
	if !a.ttlInEffect(ctx, t, describeWait) {
		d.TimeToLiveStatus = types.TimeToLiveStatusDisabling
		if t.Expires != "" {
			d.TimeToLiveStatus = types.TimeToLiveStatusEnabling
		}
	}
	return &dynamodb.DescribeTimeToLiveOutput{TimeToLiveDescription: d}, nil
}

// updateTimeToLive enables or disables TTL on an attribute of a table.
func (a *Control) updateTimeToLive(ctx context.Context, in *dynamodb.UpdateTimeToLiveInput) (*dynamodb.UpdateTimeToLiveOutput, error) {
	t, err := a.settingsOf(in.TableName)
	if err != nil {
		return nil, err
	}
	want := in.TimeToLiveSpecification
	if err := requireExpiry(want); err != nil {
		return nil, err
	}
	if err := a.syncStrong(ctx, t); err != nil && t.Strong.Extensions { // an isolated region can still refuse
		return nil, err
	}
	t, err = a.tables.UpdateTable(ctx, t.Name, func(t *catalog.Table) error {
		if t.Status == catalog.Creating || t.Status == catalog.Deleting {
			return awsjson.NewException("ResourceInUseException", "Table is being %s: %s", map[catalog.Status]string{
				catalog.Creating: "created", catalog.Deleting: "deleted"}[t.Status], t.Name)
		}
		if err := checkExpiry(t.Expires, want); err != nil {
			return err
		}
		if err := checkStrongTTL(t); err != nil {
			return err
		}
		t.Epoch++
		t.Expires = ""
		if *want.Enabled {
			t.Expires = *want.AttributeName
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	a.ttlInEffect(ctx, t, ttlWait) // the change is committed either way
	return &dynamodb.UpdateTimeToLiveOutput{TimeToLiveSpecification: want}, nil
}

func requireExpiry(want *types.TimeToLiveSpecification) error {
	const at = "timeToLiveSpecification"
	var c validate.Set
	if c.Present(want != nil, at); want != nil {
		c.Present(want.AttributeName != nil, at+".attributeName")
		c.Length(text(want.AttributeName), at+".attributeName", 1, maxKeyName)
		c.Present(want.Enabled != nil, at+".enabled")
	}
	return c.Err()
}

// checkExpiry rejects a request that changes nothing, or that names an attribute other than the current TTL
// attribute.
func checkExpiry(now string, want *types.TimeToLiveSpecification) error {
	switch {
	case now == "" && !*want.Enabled:
		return awsjson.Validationf("TimeToLive is already disabled")
	case now == "":
		return nil
	case now != *want.AttributeName:
		return awsjson.Validationf("TimeToLive is active on a different AttributeName: current AttributeName is %s", now)
	case *want.Enabled:
		return awsjson.Validationf("TimeToLive is already enabled")
	}
	return nil
}
