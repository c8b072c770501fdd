package released

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Regions that were killed during the deletion of a replica and a conversion to a strong table finish both.
// The replica delivers its last writes first.
func TestUnfinishedOperationsComplete(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, archive string
		// elapsed is the time between the kill and the start.
		elapsed time.Duration
		// rollsBack is set if the conversion has timed out meanwhile.
		rollsBack bool
	}{
		{name: "version 6", archive: "78477bb-unfinished", elapsed: time.Hour},
		{name: "version 11", archive: "bcb3fea6-unfinished"},
		{name: "version 11 after an hour", archive: "bcb3fea6-unfinished", elapsed: time.Hour, rollsBack: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			k, _ := loadKilled(t, test.archive, 1)
			must.Succeed(t, compare("the size of the record", 20, len(k.want.Items["removed"])))
			began := time.Now()
			k.startAfter(test.elapsed)
			rolledBack := k.awaitConversion()
			// A slow machine can use up the minute that a conversion may take.
			if took := time.Since(began); rolledBack != test.rollsBack && (test.rollsBack || took < 45*time.Second) {
				t.Fatalf("after %v, the conversion was rolled back: %t", took, rolledBack)
			}
			k.awaitVersion(command.NewestVersion)
			if rolledBack {
				k.awaitAbsence("converted", k.Regions[1:]...)
				eventually(k.ctx, t, "another conversion", func() error { return sdk.AddStrongReplicas(k.ctx, k.Regions, "converted") })
			}
			for _, r := range k.Regions {
				must.Succeed(t, sdk.AwaitActive(k.ctx, sdk.Client(r), "converted", 2))
			}
			k.awaitTables(k.Regions, "converted")
			if k.want.Events["converted"] != nil {
				k.awaitEvents(k.Regions[0], "converted")
			}
			writeTo(k.ctx, t, k.Regions, "converted")

			must.Succeed(t, sdk.AwaitActive(k.ctx, sdk.Client(k.Regions[0]), "removed", 0))
			k.awaitAbsence("removed", k.Regions[1])
			k.awaitTables(k.Regions[:1], "removed")
			writeTo(k.ctx, t, k.Regions[:1], "removed")
			if k.want.Items["idle"] != nil {
				k.startsIdleStreams()
			}
			peersAgree(k.ctx, t, k.Regions[0])
		})
	}
}

// awaitConversion waits until the conversion of the table converted has ended at its origin.
func (k *killed) awaitConversion() (rolledBack bool) {
	eventually(k.ctx, k.t, "the end of the conversion", func() error {
		out, err := sdk.Client(k.Regions[0]).DescribeTable(k.ctx, &dynamodb.DescribeTableInput{TableName: new("converted")})
		if err != nil {
			return err
		}
		if out.Table.TableStatus != types.TableStatusActive {
			return fmt.Errorf("the table is %s", out.Table.TableStatus)
		}
		rolledBack = out.Table.MultiRegionConsistency != types.MultiRegionConsistencyStrong
		return nil
	})
	return rolledBack
}

func (k *killed) awaitAbsence(table string, regions ...*local.Region) {
	for _, r := range regions {
		eventually(k.ctx, k.t, "the deletion of "+table+" in "+r.Name, func() error {
			_, err := sdk.Client(r).DescribeTable(k.ctx, &dynamodb.DescribeTableInput{TableName: &table})
			if sdk.Code(err) != "ResourceNotFoundException" {
				return errors.Join(errors.New("it is still there"), err)
			}
			return nil
		})
	}
}

// startsIdleStreams checks that the replicas of the table idle start the streams that their release had left idle.
func (k *killed) startsIdleStreams() {
	regions, probes := k.Regions[:2], 0
	k.awaitTables(regions, "idle")
	for _, r := range regions {
		eventually(k.ctx, k.t, "the start of the idle stream in "+r.Name, func() error {
			probes++
			_, err := sdk.Client(r).PutItem(k.ctx, &dynamodb.PutItemInput{TableName: new("idle"), Item: firstKey(fmt.Sprint("probe-", probes))})
			if err != nil {
				return err
			}
			if events, err := streamEvents(k.ctx, r, "idle"); len(events) == 0 {
				return errors.Join(errors.New("it has no records"), err)
			}
			return nil
		})
	}
	m := markers{region: regions[0], table: "idle"}
	m.write(k.ctx, k.t)
	for _, m.region = range regions {
		m.expectInStream(k.ctx, k.t)
	}
}
