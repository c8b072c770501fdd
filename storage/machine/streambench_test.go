package machine

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// BenchmarkStream is the cost of a replica's stream for each put of 1 KiB. A put changes one small
// attribute or the whole item. Records expire as fast as they are written, as in a steady state.
func BenchmarkStream(b *testing.B) {
	for _, changes := range []string{"attribute", "item"} {
		for _, stream := range []struct {
			name           string
			id             uint64
			clusterVersion command.ClusterVersion
		}{{"off", 0, command.V9}, {"version-8", 1, command.V8}, {"version-9", 1, command.V9}} {
			b.Run(fmt.Sprintf("changes=%s/stream=%s", changes, stream.name), func(b *testing.B) {
				benchmarkStream(b, stream.clusterVersion, stream.id, changes == "item")
			})
		}
	}
}

func benchmarkStream(b *testing.B, clusterVersion command.ClusterVersion, stream uint64, wholeItem bool) {
	const batch, keys, retainedEntries = 64, 16_384, 1024
	r := benchRig(b)
	r.level = clusterVersion
	r.do(consumer(command.Register, "region:us", 1<<62, ""),
		configuring(command.Settings{Epoch: 1, Stream: command.StreamSettings{ID: stream, View: command.ViewBoth, RetentionMillis: retainedEntries}}))
	random := rand.New(rand.NewPCG(1, 2))
	letters := make([]byte, 1<<20)
	for i := range letters {
		letters[i] = byte('0' + random.IntN(64))
	}
	commands := make([][]byte, 2*keys) // two states of each item
	for i := range commands {
		from := i % keys * 31
		if wholeItem {
			from = i * 31
		}
		commands[i] = new(put(fmt.Sprint("key", i%keys*7919%keys), "n", i/keys+1, "v", string(letters[from:from+1000]))).Append(nil)
	}
	n := 0
	apply := func() {
		n++
		entry := command.Batch{Level: clusterVersion, Time: hlc.FromMillis(int64(n)), WallMillis: int64(n), Commands: commands[n*batch%len(commands):][:batch]}
		if _, err := r.p.Apply([]Entry{{Index: r.index + uint64(n), Term: 1, Data: entry.Append(make([]byte, 0, batch*1100))}}); err != nil {
			b.Fatal(err)
		}
	}
	for n < retainedEntries {
		apply()
	}
	before := cpuTime(b)
	for b.Loop() {
		apply()
	}
	b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N*batch), "cpu-ns/put")
}

// cpuTime includes the engine's flushes and compactions, where most of a stream's cost is.
func cpuTime(b *testing.B) int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return u.Utime.Nano() + u.Stime.Nano()
}
