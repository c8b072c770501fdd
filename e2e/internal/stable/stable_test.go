package stable

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/roundtabledb/roundtable"

var release = flag.String("release", "", "write the unreleased part of the API to testdata/`NAME`.txt")

// publicPackages names the unreleased packages that are meant for users, each with the reason.
var publicPackages = map[string]string{
	"cmd/chaos/partial":      "tests any deployment on the caller's network; both cmd and e2e import it, so no internal folder fits",
	"cluster/liveness":       "both cluster and replication import it, so no internal folder fits",
	"region/printable":       "both cmd and region import it, so no internal folder fits",
	"e2e/destinations/topic": "checks a Kafka topic; the tests of both region and e2e import it, so no internal folder fits",
}

// changingConstants names the constants whose values are not promised, each with the reason.
var changingConstants = map[string]string{
	"storage/command.NewestLevel":      "rises with each cluster version",
	"storage/command.MaxBatchSize":     "rises with the largest command",
	"storage/engine.MaxValueSize":      "rises with the largest stored record",
	"cluster/placement.FollowsClients": "is text for the log",
	"cluster/placement.GoesHome":       "is text for the log",
	"cluster/placement.StandsIn":       "is text for the log",
}

func TestReleasedAPI(t *testing.T) {
	packages, err := load("../../..")
	if err != nil {
		t.Fatal(err)
	}
	released, current := releasedFacts(t), list(module, packages)
	for _, b := range compare(released, current, changingConstants) {
		hint := ""
		if parse(b.released).kind == "const" && b.now != "gone" {
			hint = "\nif callers cannot depend on the value, add the constant to changingConstants"
		}
		t.Errorf("incompatible change\nreleased: %s\nnow:      %s%s", b.released, b.now, hint)
	}
	for _, path := range newPackages(released, current, publicPackages) {
		t.Errorf("%s is a new importable package: move it under internal/, or add it to publicPackages if it is meant for users", path)
	}
	if *release == "" || t.Failed() {
		return
	}
	added := slices.DeleteFunc(current, func(line string) bool {
		_, found := slices.BinarySearch(released, line)
		return found
	})
	name := filepath.Join("testdata", *release+".txt")
	if _, err := os.Stat(name); err == nil {
		t.Fatalf("%s already exists", name)
	}
	if err := os.WriteFile(name, []byte(strings.Join(added, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// releasedFacts returns the sorted facts of all releases.
func releasedFacts(t *testing.T) (facts []string) {
	names, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(names) == 0 {
		t.Fatalf("no listings in testdata (error: %v)", err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		facts = append(facts, lines(text)...)
	}
	slices.Sort(facts)
	return facts
}
