package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// The memory of copy and compare is the same for ten million items as for one million.

func durationOfMigrationMemory(l *lab) time.Duration { return l.scaled(4*time.Minute) + 10*time.Second }

// syntheticTable serves generated items and a tenth as many stream records. It counts writes and discards them.
type syntheticTable struct {
	items int
	id    string
	// changed gives all items another value. A cutover needs equal tables.
	changed atomic.Bool
	written atomic.Int64
}

type syntheticKey struct {
	K struct {
		N int `json:",string"`
	}
}

func (s *syntheticTable) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		Segment, TotalSegments int
		ShardIterator          int `json:",string"`
		ExclusiveStartKey      syntheticKey
		RequestItems           map[string]struct{ Keys []syntheticKey }
	}
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	body, err := io.ReadAll(r.Body)
	if operation == "BatchWriteItem" {
		s.written.Add(int64(bytes.Count(body, []byte("PutRequest"))))
	} else if err = errors.Join(err, json.Unmarshal(body, &in)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	value := strings.Repeat("a", 100)
	if s.changed.Load() {
		value = strings.ToUpper(value)
	}
	item := func(i int) string { return fmt.Sprintf(`{"k":{"N":"%d"},"v":{"S":"%s"}}`, i, value) }
	var list []string
	switch operation {
	case "DescribeTable":
		fmt.Fprintf(w, `{"Table":{"TableName":%q,"TableId":%q,"TableStatus":"ACTIVE","LatestStreamArn":"s","StreamSpecification":{"StreamEnabled":true},
			"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"N"}]}}`, table, s.id)
	case "DescribeStream":
		fmt.Fprint(w, `{"StreamDescription":{"StreamStatus":"ENABLED","Shards":[{"ShardId":"s"}]}}`)
	case "GetShardIterator":
		fmt.Fprint(w, `{"ShardIterator":"0"}`)
	case "GetRecords":
		for i := in.ShardIterator; i < s.items/10 && len(list) < 1000; i++ {
			list = append(list, fmt.Sprintf(`{"dynamodb":{"ApproximateCreationDateTime":1,"SequenceNumber":"%d","Keys":{"k":{"N":"%[1]d"}},"NewImage":%s}}`, i, item(i)))
		}
		fmt.Fprintf(w, `{"Records":[%s],"NextShardIterator":"%d"}`, strings.Join(list, ","), in.ShardIterator+len(list))
	case "Scan":
		i, last := max(in.Segment, in.ExclusiveStartKey.K.N), "null"
		for ; i < s.items && len(list)*len(value) < megabyte; i += in.TotalSegments {
			list = append(list, item(i))
		}
		if i < s.items {
			last = item(i)
		}
		fmt.Fprintf(w, `{"Items":[%s],"LastEvaluatedKey":%s}`, strings.Join(list, ","), last)
	case "BatchGetItem":
		for _, key := range in.RequestItems[table].Keys {
			list = append(list, item(key.K.N))
		}
		fmt.Fprintf(w, `{"Responses":{%q:[%s]}}`, table, strings.Join(list, ","))
	default:
		fmt.Fprint(w, "{}")
	}
}

func measureMigrationMemory(ctx context.Context, l *lab) (err error) {
	var copied, cutover, compared [2]toolResult
	small := l.scaledCount(migratedItems)
	for i, count := range []int{small, 10 * small} {
		l.progress.say("copy and compare %d synthetic items", count)
		sink := &syntheticTable{items: count, id: "target"}
		source, target := httptest.NewServer(&syntheticTable{items: count, id: "source"}), httptest.NewServer(sink)
		l.keep(closer(func() error { source.Close(); target.Close(); return nil }))
		route := []string{table, "--source", source.URL, "--endpoint-url", target.URL}
		if copied[i], cutover[i], err = l.migrate(ctx, route, func() error { duty.Sleep(ctx, 100*time.Millisecond); return nil }); err != nil {
			return err
		}
		if got, want := sink.written.Load(), int64(count+count/10); got != want {
			return fmt.Errorf("the copy wrote %d items instead of %d", got, want)
		}
		sink.changed.Store(true)
		compared[i], err = l.runTool(ctx, append([]string{"compare", "--recheck", "0"}, route...)...)
		if !strings.Contains(fmt.Sprint(err), fmt.Sprintf(" %d changed", count)) {
			return errors.Join(fmt.Errorf("compare has not found %d differences", count), err)
		}
	}
	name, baseline := fmt.Sprintf("%d items, ", 10*small), fmt.Sprintf("%d items", small)
	l.tell(
		judge.Beside(l.goal, name+"copy: most anonymous memory", "MB", copied[1].megabytes, baseline, copied[0].megabytes, judge.AtMost(1.25)),
		judge.Beside(l.goal, name+"compare, all differ: most anonymous memory", "MB", compared[1].megabytes, baseline, compared[0].megabytes, judge.AtMost(1.25)),
		judge.Beside(l.goal, name+"write pause", "s", cutover[1].seconds, baseline, cutover[0].seconds, judge.Target{}),
	)
	return nil
}
