package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
)

const (
	gossipConfigFile = "gossip.yaml"
	metricsTokenFile = "metrics-token"
)

// createSecrets writes a gossip key and a metrics token into dir. It keeps those that exist, because
// running nodes use them.
func createSecrets(dir string) error {
	for name, text := range map[string]string{
		gossipConfigFile: fmt.Sprintf("gossip-key: %q\n", (rand.Text() + rand.Text())[:32]),
		metricsTokenFile: rand.Text() + "\n",
	} {
		path := filepath.Join(dir, name)
		_, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			err = migrate.WriteAtomically(path, false, func(f *os.File) error {
				_, err := f.WriteString(text)
				return err
			})
		}
		if err != nil {
			return fmt.Errorf("create %s: %w", path, err)
		}
	}
	return nil
}
