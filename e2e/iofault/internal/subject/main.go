// Command subject is the process under test of package iofault: a node, its client and their checks,
// on virtual time. It uses only released interfaces, so that it also builds in earlier releases.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/sysfault"
	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
)

func main() {
	must(sysfault.Attach())
	var run plan.Run
	must(json.Unmarshal([]byte(os.Args[len(os.Args)-1]), &run))
	// Only a test can have virtual time.
	testing.Main(nil, []testing.InternalTest{{Name: "subject", F: func(t *testing.T) {
		synctest.Test(t, func(*testing.T) {
			time.Sleep(time.Duration(run.Number) * 10 * time.Minute)
			execute(run)
			os.Exit(0)
		})
	}}}, nil, nil)
}

func execute(run plan.Run) {
	p, ok := phases[run.Phase]
	if !ok {
		fail("unknown phase %q", run.Phase)
	}
	r := newRegion(run, p.replicated)
	switch run.Mode {
	case plan.Setup:
		p.setup(r)
		return
	case plan.Work:
		p.work(r)
	case plan.Recover:
		r.start()
	}
	r.event(plan.End)
	finalChecks(r)
}

// stop ends the process as roundtable serve does after an error of the node.
func stop(err error) {
	fmt.Fprintln(os.Stderr, "STOPPED:", err)
	os.Exit(plan.Stopped)
}

func fail(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "FAILED: "+format+"\n", args...)
	os.Exit(plan.Failed)
}

// must is for errors that no injected fault explains.
func must(err error) {
	if err != nil {
		fail("%v", err)
	}
}
