package kinesis

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/service"
)

type kinesisSpec struct {
	StreamARN string `json:"streamArn"`
	Precision string `json:"precision,omitempty"`
}

// restoreKind saves and restores the Kinesis destinations of a region.
func restoreKind(env *service.Env) regionrestore.Kind {
	return regionrestore.NewKind("kinesis", func(_ context.Context, all regionrestore.Tables, add func(*catalog.Table, string, kinesisSpec)) error {
		for _, t := range all {
			// One that was restored and never enabled must survive the next loss too.
			if d, live := t.LiveKinesis(); live && d.Status != catalog.KinesisDisabling || d.ID != "" && d.EnabledMillis == 0 {
				add(t, path.Base(d.StreamARN), kinesisSpec{d.StreamARN, d.Precision})
			}
		}
		return nil
	}, func(ctx context.Context, t *catalog.Table, spec kinesisSpec) (regionrestore.State, string, error) {
		if _, live := t.LiveKinesis(); live {
			return regionrestore.Skipped, "the table already has a Kinesis destination", nil
		}
		note := fmt.Sprintf("aws dynamodb enable-kinesis-streaming-destination --table-name %s --stream-arn %s", t.ShortName(), spec.StreamARN)
		if spec.Precision != "" {
			note += " --enable-kinesis-streaming-configuration ApproximateCreationDateTimePrecision=" + spec.Precision
		}
		if t.Member() != "" {
			note += " # in account " + t.Member()
		}
		return regionrestore.Disabled, note, regionrestore.UpdateTable(ctx, env, t, func(t *catalog.Table) {
			if !slices.ContainsFunc(t.Kinesis, func(d catalog.KinesisDestination) bool { return d.StreamARN == spec.StreamARN }) {
				d := catalog.KinesisDestination{ID: env.NewID(), StreamARN: spec.StreamARN, Precision: spec.Precision, Status: catalog.KinesisDisabled}
				t.Kinesis = append([]catalog.KinesisDestination{d}, t.Kinesis...) // a live one must stay last
			}
		})
	})
}
