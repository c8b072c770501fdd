package integration

import (
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/roundtabledb/roundtable/e2e/destinations/topic"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

const skipPath = "/kafka/events/skip?"

var remedy = regexp.MustCompile(`max.message.bytes to at least (\d+),.*?roundtable kafka skip events --record ([0-9a-f-]{36})`)

func (r *kafkaRig) setLimit(bytes string) {
	client := must.Get(kgo.NewClient(r.direct()...))
	defer client.Close()
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topicName,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: &bytes}},
	}}
	must.Get(request.RequestWith(r.t.Context(), client))
}

// awaitStop returns the remedies for a record other than the previous one.
func (r *kafkaRig) awaitStop(previous string) (limit, record string) {
	r.t.Helper()
	r.d.Await("an oversized record", func() bool {
		time.Sleep(time.Second)
		if match := remedy.FindStringSubmatch(r.problems()); match != nil {
			limit, record = match[1], match[2]
		}
		return record != "" && record != previous
	})
	return limit, record
}

func TestOversizedRecordWaitsForAHigherLimit(t *testing.T) {
	for name, existing := range map[string]bool{"change": false, "existing item": true} {
		t.Run(name, func(t *testing.T) {
			runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
				r.setLimit("20000")
				if existing {
					r.put("secret", 30_000)
					r.create("&existing-items=true")
				} else {
					r.create("")
					r.put("secret", 30_000)
				}
				limit, record := r.awaitStop("")
				var produced atomic.Int32
				r.onProduce(func(*kmsg.ProduceRequest) { produced.Add(1) })
				r.write()
				for range 6 {
					time.Sleep(7 * time.Second)
					if problems := r.problems(); !strings.Contains(problems, record) || strings.Contains(problems, "secret") || produced.Load() > 0 {
						r.t.Fatalf("after %d requests, the problems are %s", produced.Load(), problems)
					}
				}
				r.setLimit(limit)
				r.expectDelivery()
				r.awaitProblem("kafka_record_too_large", false)
			})
		})
	}
}

func TestSkipLeavesOutOnlyWhatItNames(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1}, func(r *kafkaRig) {
		r.setLimit("20000")
		r.create("")
		for _, key := range []string{"first", "second", "third"} {
			r.put(key, 30_000)
		}
		r.write()
		_, first := r.awaitStop("")
		for _, query := range []string{"", "record=first", "all=true&record=" + first} {
			r.expectRefusal(skipPath+query, "either the ID of a record")
		}
		r.request(http.MethodPost, skipPath+"record="+first)
		_, second := r.awaitStop(first)
		r.request(http.MethodPost, skipPath+"all=true")
		r.awaitIdle()
		r.awaitProblem("kafka_gap", true)

		r.put("later", 30_000)
		limit, _ := r.awaitStop(second)
		r.setLimit(limit)
		r.awaitIdle()
		values := r.values()
		for _, key := range []string{"first", "second", "third"} {
			delete(values, key)
		}
		must.Succeed(r.t, topic.CheckLast(r.records(), values))
	})
}

func TestSkipNeedsClusterVersion13(t *testing.T) {
	runKafka(t, processtest.Options{Partitions: 1, Configure: func(c *process.Config) { c.Node.Level = command.VersionKafkaSkips - 1 }}, func(r *kafkaRig) {
		r.create("")
		r.expectRefusal(skipPath+"all=true", "requires cluster version 13")
	})
}
