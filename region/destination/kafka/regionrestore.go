package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/service"
)

type kafkaSpec struct {
	Name          string `json:"name"`
	Cluster       string `json:"cluster"`
	Topic         string `json:"topic"`
	ExistingItems bool   `json:"existingItems,omitempty"`
}

// restoreKind saves and restores the Kafka destinations of a region.
func restoreKind(env *service.Env) regionrestore.Kind {
	return regionrestore.NewKind("kafka", func(_ context.Context, all regionrestore.Tables, add func(*catalog.Table, string, kafkaSpec)) error {
		for _, t := range all {
			for _, d := range t.Kafka {
				// One that was restored and never enabled must survive the next loss too.
				if d.Live() && d.Status != catalog.KinesisDisabling || d.EnabledMillis == 0 {
					add(t, d.Name, kafkaSpec{d.Name, d.Cluster, d.Topic, d.ExistingItems})
				}
			}
		}
		return nil
	}, func(ctx context.Context, t *catalog.Table, spec kafkaSpec) (regionrestore.State, string, error) {
		named := func(d catalog.KafkaDestination) bool { return d.Name == spec.Name }
		if i := slices.IndexFunc(t.Kafka, named); i >= 0 && t.Kafka[i].Live() {
			return regionrestore.Skipped, "the table already has this Kafka destination", nil
		}
		note := fmt.Sprintf("roundtable kafka create %s --table %s --to %s --topic %s", spec.Name, t.Name, spec.Cluster, spec.Topic)
		if spec.ExistingItems {
			note += " --existing-items"
		}
		return regionrestore.Disabled, note, regionrestore.UpdateTable(ctx, env, t, func(t *catalog.Table) {
			if !slices.ContainsFunc(t.Kafka, named) {
				t.Kafka = append(slices.Clone(t.Kafka), catalog.KafkaDestination{
					Delivery: catalog.Delivery{ID: env.NewID(), Status: catalog.KinesisDisabled},
					Name:     spec.Name, Cluster: spec.Cluster, Topic: spec.Topic, ExistingItems: spec.ExistingItems,
				})
			}
		})
	})
}
