package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// Goal 29: a report on the JSON view takes at most twice as long as on the table's DynamoDB JSON.

const reportRounds = 5

func (l *lab) reportItems() int { return max(1, l.warehouseItems()/10) }

func durationOfWarehouseReport(l *lab) time.Duration {
	return 3*time.Duration(l.reportItems())*time.Second/fillRate + 30*time.Second
}

func reportItem(i int) string {
	line := fmt.Sprintf(`{"M":{"sku":{"S":"sku-%d"},"quantity":{"N":"2"},"price":{"N":"9.95"}}}`, i%1000)
	return fmt.Sprintf(`{"pk":{"S":"order-%d"},"shop":{"S":"shop-%d"},"total":{"N":"%d"},"paid":{"BOOL":true},`+
		`"address":{"M":{"city":{"S":"Lyon"},"zip":{"S":"69001"}}},"lines":{"L":[%[4]s,%[4]s,%[4]s]}}`, i, i%20, i%500, line)
}

func measureWarehouseReport(ctx context.Context, l *lab) error {
	r, err := l.startWarehouseRun(ctx)
	if err != nil {
		return err
	}
	if err := r.fill(ctx, l, l.reportItems(), reportItem); err != nil {
		return err
	}
	if err := r.enablePITR(ctx); err != nil {
		return err
	}
	l.progress.say("wait for the initial load")
	if err := r.integrate(ctx); err != nil {
		return err
	}
	// In one process and on cached data, the duration is CPU time.
	if err := r.sql.Exec(ctx, "SET max_parallel_workers_per_gather = 0").Close(); err != nil {
		return err
	}
	const report = "SELECT max(revenue) FROM (SELECT sum((%s)::numeric) AS revenue FROM %s GROUP BY %s) shops"
	queries := [2]string{
		fmt.Sprintf(report, "item->>'total'", table+"_json", "item->>'shop'"),
		fmt.Sprintf(report, "value->'total'->>'N'", table, "value->'shop'->>'S'"),
	}
	var millis [2][]float64
	for range 1 + reportRounds { // the first warms the cache
		var results [2]int64
		for i, query := range queries {
			began := time.Now()
			if results[i], err = r.number(ctx, query); err != nil {
				return err
			}
			millis[i] = append(millis[i], 1000*time.Since(began).Seconds())
		}
		if results[0] != results[1] {
			return fmt.Errorf("the view reports %d, and the table %d", results[0], results[1])
		}
	}
	name := fmt.Sprintf("revenue by shop of %d orders, on the view", l.reportItems())
	l.tell(judge.Beside(l.goal, name, "ms", millis[0][1:], "on the table", millis[1][1:], judge.AtMost(2)))
	return nil
}
