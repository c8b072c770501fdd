package migrate

import (
	"context"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

// live is a migration between two fakes, on virtual time.
type live struct {
	*testing.T
	from, to *fakeAWS
	job      Copy
	cutover  Cutover
	cancel   func()
	done     chan error
}

func runLive(t *testing.T, name string, test func(*live)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l, path, quiet := &live{T: t, from: newFakeAWS(t, "old"), to: newFakeAWS(t, "new")}, filepath.Join(t.TempDir(), "state"), NewConsole(io.Discard)
			l.job = Copy{Source: l.from.client(), Target: l.to.client(), Table: "t", Checkpoint: path, Merge: true, Follow: true, Parallel: 2, Console: quiet}
			l.cutover = Cutover{Checkpoint: path, Settle: 2 * time.Second, Timeout: 9 * time.Second, Console: quiet}
			defer func() {
				if l.done != nil {
					l.cancel()
					t.Log(<-l.done)
				}
			}()
			test(l)
		})
	})
}

// expect checks that err contains want, or is nil if want is empty.
func (l *live) expect(err error, want string) {
	l.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		l.Fatalf("got %v, want %q", err, want)
	}
}

func (l *live) start() {
	ctx, cancel := context.WithTimeout(l.Context(), time.Hour)
	job, done := l.job, make(chan error, 1)
	l.cancel, l.done = cancel, done
	go func() { done <- job.Run(ctx) }()
	time.Sleep(2 * time.Second)
}

func (l *live) wait(want string) {
	l.Helper()
	err := <-l.done
	l.cancel()
	l.done = nil
	l.expect(err, want)
}

func (l *live) stop() {
	l.Helper()
	l.cancel()
	l.wait("run the same command again")
}

func (l *live) cutOver() {
	l.Helper()
	ready := l.cutover
	ready.Timeout = 30 * time.Minute
	l.expect(ready.AwaitReady(l.Context()), "")
	l.expect(l.cutover.Run(l.Context()), "")
	l.wait("")
}

func (l *live) finish() {
	l.Helper()
	if l.cutOver(); !maps.Equal(l.from.snapshot(), l.to.snapshot()) {
		l.Fatalf("the tables differ:\n%v\n%v", l.from.items, l.to.items)
	}
}

// churn puts and deletes items for two seconds.
func (a *fakeAWS) churn(seed int) {
	r := rand.New(rand.NewPCG(1, uint64(seed)))
	for i := range 100 {
		a.set(r.IntN(120), []string{"", number(1000*seed + i)}[min(1, i%4)])
		time.Sleep(20 * time.Millisecond)
	}
}

func TestFollowAcrossShardsAndRestarts(t *testing.T) {
	for _, view := range []string{"NEW_IMAGE", "NEW_AND_OLD_IMAGES", "OLD_IMAGE", "KEYS_ONLY"} {
		runLive(t, view, func(l *live) {
			l.from.view, l.from.scanTime, l.from.throttles, l.to.throttles = view, 7*time.Second, true, true
			l.from.churn(9)
			l.from.roll(1)
			l.start()
			l.expect(l.cutover.Run(l.Context()), "scan has not finished")
			for round, children := range []int{2, 1, 2, 1} {
				l.from.churn(round)
				l.from.roll(children)
			}
			old, err := os.ReadFile(l.job.Checkpoint)
			l.expect(err, "")
			l.from.churn(5)
			l.stop()
			l.expect(os.WriteFile(l.job.Checkpoint, old, 0o600), "") // as after a kill
			l.from.churn(6)
			l.start()
			ready, rereads := l.cutover, 0
			ready.Timeout, ready.Verify = 0, VerifySample
			l.expect(ready.AwaitReady(l.Context()), "")
			l.from.with(func() { rereads = l.from.calls["BatchGetItem"] }) // the cutover reads its sample
			l.finish()
			if l.from.written != nil || (rereads == 0) != strings.HasPrefix(view, "NEW") {
				l.Errorf("calls to the source: %v", l.from.calls)
			}
		})
	}
}

func TestFollowAfterIteratorsExpire(t *testing.T) {
	const trimmed = "trimmed past the copy's position"
	for name, c := range map[string]struct {
		sawRecord bool
		meanwhile func(*fakeAWS)
		want      string
	}{
		"trimmed up to the position":            {true, func(a *fakeAWS) { a.shards[0].trimmed = 3 }, ""},
		"trimmed past the position":             {true, func(a *fakeAWS) { a.shards[0].trimmed = 4 }, trimmed},
		"no sequence number":                    {false, func(*fakeAWS) {}, ""},
		"no sequence number, history trimmed":   {false, func(a *fakeAWS) { a.shards[0].trimmed = 1 }, ""},
		"no sequence number, a change trimmed":  {false, func(a *fakeAWS) { a.shards[0].trimmed = 3 }, trimmed},
		"no sequence number, the shard emptied": {false, func(a *fakeAWS) { a.shards[0].trimmed = 4 }, trimmed},
		"child trimmed":                         {true, func(a *fakeAWS) { a.roll(1); a.set(1, ""); a.shards[1].trimmed = 1 }, trimmed},
		"shard vanished":                        {true, func(a *fakeAWS) { a.roll(1); a.shards[0].gone = true }, trimmed},
		"unseen shard vanished":                 {true, func(a *fakeAWS) { a.roll(2); a.roll(1); a.shards[1].gone = true }, trimmed},
		"stream disabled":                       {true, func(a *fakeAWS) { a.view = "" }, "disabled or replaced"},
		"stream replaced":                       {true, func(a *fakeAWS) { a.stream = "2" }, "disabled or replaced"},
	} {
		runLive(t, name, func(l *live) {
			l.from.skew = -3 * time.Hour
			l.from.set(1, number(1))
			l.from.set(2, number(2))
			time.Sleep(time.Hour)
			if l.start(); c.sawRecord {
				l.from.set(3, number(3))
				time.Sleep(2 * time.Second)
			}
			l.stop()
			l.from.set(2, "")
			l.from.set(4, number(4))
			time.Sleep(16 * time.Minute)
			c.meanwhile(l.from)
			if l.start(); c.want == "" {
				l.finish()
			} else {
				l.wait(c.want)
			}
		})
	}
}

func TestCutoverWaitsForTheWholeStream(t *testing.T) {
	runLive(t, "empty pages", func(l *live) {
		l.start()
		l.stop()
		time.Sleep(10 * time.Minute)
		l.from.shards[0].records = make([]fakeRecord, 80)
		l.from.set(1, number(1))
		began := time.Now()
		l.start()
		l.expect(l.cutover.Run(l.Context()), "not applied to its end")
		l.finish()
		if n := l.from.calls["GetRecords"]; float64(n) > 4*(time.Since(began).Seconds()+3) {
			l.Errorf("%d reads of one shard in %v", n, time.Since(began))
		}
	})
	runLive(t, "the target's stream is unreadable", func(l *live) {
		l.to.denies = "DescribeStream"
		l.start()
		l.expect(l.cutover.Run(l.Context()), "AccessDeniedException")
		l.to.with(func() { l.to.denies = "" })
		l.finish()
	})
	runLive(t, "a split is published late", func(l *live) {
		l.start()
		l.from.with(func() { l.from.splitting = true })
		l.from.set(1, number(1))
		l.expect(l.cutover.Run(l.Context()), "not applied to its end")
		l.from.with(func() { l.from.splitting = false })
		l.finish()
	})
	runLive(t, "a shard is listed late", func(l *live) {
		l.start()
		l.stop()
		l.from.roll(2)
		l.from.set(0, number(1))
		l.from.roll(1)
		l.from.set(0, number(2))
		l.from.shards[1].gone = true
		l.start()
		l.expect(l.cutover.Run(l.Context()), "list of shards is incomplete")
		l.expect(l.cutover.AwaitReady(l.Context()), "the lag is")
		l.from.with(func() { l.from.shards[1].gone = false })
		l.finish()
	})
	for _, operation := range []string{"GetRecords", "BatchWriteItem"} {
		runLive(t, operation+" is throttled", func(l *live) {
			stall := func(operation string) {
				l.from.with(func() { l.from.stalls = operation })
				l.to.with(func() { l.to.stalls = operation })
			}
			l.from.skew = time.Hour
			l.start()
			stall(operation)
			l.from.set(1, number(1))
			l.expect(l.cutover.Run(l.Context()), "not applied to its end")
			l.expect(l.cutover.AwaitReady(l.Context()), "the lag is 1")
			stall("")
			l.finish()
		})
	}
	for name, byTTL := range map[string]bool{"a writer remains": false, "TTL deletes continue": true} {
		runLive(t, name, func(l *live) {
			l.start()
			result := make(chan error)
			go func() { result <- l.cutover.Run(l.Context()) }()
			for key := range 12 {
				l.from.with(func() {
					if record := l.from.setLocked(key, ""); byTTL {
						record["userIdentity"] = object{"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"}
					}
				})
				time.Sleep(time.Second)
			}
			if byTTL {
				l.expect(<-result, "")
				return
			}
			l.expect(<-result, "still being written")
			time.Sleep(5 * time.Second) // the request is withdrawn
			l.from.set(1, number(1))
			l.finish()
		})
	}
}

func TestWayBack(t *testing.T) {
	for name, pause := range map[string]time.Duration{"at once": 0, "by time": 16 * time.Minute, "from the horizon": 17 * time.Minute} {
		runLive(t, name, func(l *live) {
			l.to.noAtTimestamp = name == "from the horizon"
			l.from.set(1, number(1))
			l.start()
			l.stop()
			time.Sleep(2 * time.Minute)
			l.start()
			l.from.set(2, number(2))
			l.finish()
			l.expect(l.job.Run(l.Context()), "was cut over")
			l.expect(l.cutover.Run(l.Context()), "already cut over")
			l.to.shards[0].records = append(l.to.shards[0].records, fakeRecord{})
			l.to.set(2, number(3))
			time.Sleep(pause)
			l.job.Reverse, l.cutover.Verify, l.to.calls["Scan"] = true, VerifySample, 0 // only a comparison scans
			l.start()
			l.finish()
			if l.to.calls["Scan"] > 0 || !slices.Equal(slices.Compact(l.from.written), []string{number(3)}) {
				l.Errorf("the way back wrote %v after %d scans", l.from.written, l.to.calls["Scan"])
			}
			l.job.Reverse, l.cutover.Verify, l.to.written = false, VerifyAuto, nil
			l.from.set(1, number(4))
			l.start()
			if l.finish(); len(l.to.written) != 1 {
				l.Errorf("the second attempt wrote %v", l.to.written)
			}
		})
	}
}

func TestFollowRejectedItem(t *testing.T) {
	runLive(t, "corrected, then skipped", func(l *live) {
		l.to.rejects = number(13)
		l.start()
		l.from.set(1, number(13))
		l.wait(`rejects the item with the key {"k":{"N":"1"}}`)
		l.from.shards[0].records = append(l.from.shards[0].records, fakeRecord{})
		l.from.set(1, number(1))
		l.start()
		l.stop()
		l.job.SkipRejected = l.job.Checkpoint + ".skipped"
		l.from.set(2, number(13))
		l.from.set(3, number(3))
		l.start()
		var out strings.Builder
		l.cutover.Console = NewConsole(&out)
		l.cutOver()
		list, _ := os.ReadFile(l.job.SkipRejected)
		if len(l.to.items) != 2 || !strings.HasPrefix(string(list), `{"Key":{"k":{"N":"2"}}`) || !strings.Contains(out.String(), "skipped 1 item") {
			l.Errorf("%v\n%s%s", l.to.items, list, &out)
		}
	})
}

func TestFollowRefusals(t *testing.T) {
	runLive(t, "replicas of one table", func(l *live) {
		l.from.arn, l.from.replicaARN, l.to.arn, l.to.replicaARN = "us", "eu", "eu", "us"
		l.start()
		l.cancel()
		l.wait("replicas of one global table")
		l.to.arn, l.to.replicaARN = "us", "eu" // the same region of another deployment
		l.start()
		l.finish()
	})
	runLive(t, "the checkpoint would replace the skipped keys", func(l *live) {
		l.job.Follow, l.job.SkipRejected = false, l.job.Checkpoint
		l.expect(l.job.Run(l.Context()), "must be different files")
	})
	runLive(t, "in order", func(l *live) {
		ctx, plain, reverse := l.Context(), l.job, l.job
		plain.Follow, reverse.Reverse = false, true
		l.expect(l.cutover.Run(ctx), "no copy --follow is running")
		l.expect(reverse.Run(ctx), "needs the checkpoint of a cutover")
		l.from.view = ""
		l.expect(l.job.Run(ctx), "needs a stream")
		l.from.view, l.to.view = "NEW_IMAGE", ""

		released := `{"version":1,"route":"t at http://127.0.0.1/old to t at http://127.0.0.1/new","sourceId":"old","targetId":"new","segments":[{"done":false,"items":0}]}`
		l.expect(os.WriteFile(l.job.Checkpoint, []byte(strings.Replace(released, "1,", `2,"stream":{"shards":{}},`, 1)), 0o600), "")
		l.expect(l.job.Run(ctx), "not a checkpoint")
		l.expect(os.WriteFile(l.job.Checkpoint, []byte(released), 0o600), "")
		l.expect(l.job.Run(ctx), "began without --follow")
		l.expect(plain.Run(ctx), "")

		l.start()
		l.expect(l.job.Run(ctx), "another copy")
		l.stop()
		l.expect(plain.Run(ctx), "add that flag")
		l.expect(reverse.Run(ctx), "only after a cutover")
		l.start()
		l.finish()
		l.expect(reverse.Run(ctx), "had no stream at the cutover")
	})
}

func TestFinishedShardSurvivesAStaleListing(t *testing.T) {
	now, listed := time.Now(), []listedShard{{ShardID: "child", ParentShardID: "parent"}, {ShardID: "parent"}}
	p := position{Shards: map[string]*shardPosition{"child": {State: shardReading, Parent: "parent"}}}
	for i, count := range []int{2, 1, 1, 2, 1} {
		if hole := p.merge(listed[:count], now.Add(time.Duration(i)*time.Minute)); hole != "" || p.Shards["parent"].State != shardDone {
			t.Fatalf("listing %d: %q, %+v", i, hole, p.Shards["parent"])
		}
	}
	if p.merge(listed[:1], now.Add(2*shardRetention)); len(p.Shards) != 1 {
		t.Error("a trimmed shard is never forgotten")
	}
}

func TestStreamsAddress(t *testing.T) {
	e := dynamo.Endpoint{URL: "https://dynamodb.eu-west-1.amazonaws.com", Region: "eu-west-1"}
	if url, err := awsStreamsURL(t.Context(), e); url != "https://streams.dynamodb.eu-west-1.amazonaws.com" {
		t.Error(url, err)
	}
	if !awsURL.MatchString(e.URL) || awsURL.MatchString("https://dynamodb-1.eu-west-1.elb.amazonaws.com") {
		t.Error("DynamoDB is not told from a load balancer")
	}
}
