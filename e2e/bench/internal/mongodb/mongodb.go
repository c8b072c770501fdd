// Package mongodb runs a replica set on loopback, as a peer of the large-table and disk benchmarks.
// Only builds with the tag bench have the driver, so that the tests need not compile it.
package mongodb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Item is a document. G is indexed.
type Item struct {
	Key string `bson:"_id"`
	G   string `bson:"g"`
	F   string `bson:"f"`
	V   string `bson:"v"`
}

// Field is a member of any other document. A Value of type []Field is a nested document.
type Field struct {
	Name  string
	Value any
}

// ReplicaSet has one collection of Items. A write is acknowledged once a majority has it in the journal.
// Reads are majority reads at the primary, which are weaker than linearizable ones.
type ReplicaSet interface {
	Version() string
	Processes() []int
	// Load creates the index, and inserts items 0 to n-1.
	Load(ctx context.Context, n int, item func(i int) Item) error
	// Store fills another collection, and returns its bytes on disk with the indexes, but without reusable space.
	Store(ctx context.Context, name string, indexes [][]string, n int, document func(i int) []Field) (bytes int64, err error)
	// Get and Update fail if there is no such item.
	Get(ctx context.Context, key string) error
	Update(ctx context.Context, key, f, g string) error
	// Checkpoint makes each member write its dirty pages now.
	Checkpoint(ctx context.Context) error
	Close() error
}

func missing(err error) error { return &peer.MissingError{Peer: "MongoDB", Err: err} }

// Find returns program if it is set. Otherwise it installs MongoDB in prefix, unless an earlier run has.
func Find(ctx context.Context, program, prefix string) (string, error) {
	if !hasDriver {
		return "", errNoDriver
	}
	if program == "" {
		if err := install(ctx, prefix); err != nil {
			return "", missing(err)
		}
		program = filepath.Join(prefix, "bin", "mongod")
	}
	program, err := exec.LookPath(program)
	if err != nil {
		return "", missing(err)
	}
	return program, nil
}

var errNoDriver = missing(errors.New("its driver needs a build with -tags bench, as in make bench"))

func install(ctx context.Context, prefix string) error {
	prefix, err := filepath.Abs(prefix)
	if err != nil {
		return err
	}
	marker := filepath.Join(prefix, "installed")
	if _, err := os.Stat(marker); err == nil {
		return nil
	}
	for _, conda := range []string{"micromamba", "mamba", "conda"} {
		if _, err := exec.LookPath(conda); err != nil {
			continue
		}
		if err := os.RemoveAll(prefix); err != nil {
			return err
		}
		// conda-forge's builds of 8.x are debug builds.
		cmd := exec.CommandContext(ctx, conda, "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels", "--channel", "conda-forge", "mongodb=7.0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", conda, err, out[max(0, len(out)-300):])
		}
		return os.WriteFile(marker, nil, 0o644)
	}
	return errors.New("pass -mongod, or put micromamba, mamba or conda on PATH")
}
