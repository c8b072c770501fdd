package sim

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/replication/strong"
)

// tuneStrong puts the logs of embedded nodes on the process's simulated disk. Their state is below
// its directory, so every disk fault reaches both.
func (p *Process) tuneStrong(o *strong.Options) {
	o.Logger = o.Logger.With("embedded", true)
	o.Configure = func(c *node.Config) {
		root, err := logRoot(c.Dir)
		if err != nil {
			p.fatal(err)
		}
		c.LogFS, c.Tap = embeddedFS{disk: o.RegionalConfig.LogFS, root: root, process: p}, o.RegionalConfig.Tap
	}
}

// logRoot names the directory of an embedded node's log on the simulated disk. The name is
// stored in the node's directory, so deleting that discards its log too. In the real log's
// folder, a node with a key would take it for unencrypted data.
func logRoot(dir string) (string, error) {
	marker := filepath.Join(dir, "simulated-log")
	if root, err := os.ReadFile(marker); !errors.Is(err, fs.ErrNotExist) {
		return string(root), err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	root := rand.Text()
	return root, os.WriteFile(marker, []byte(root), 0o600)
}

// embeddedFS is a directory of a simulated disk, whose files report what they sync.
type embeddedFS struct {
	disk    wal.FS
	root    string
	process *Process
}

func (f embeddedFS) path(name string) string { return filepath.Join(f.root, name) }

func (f embeddedFS) MkdirAll(dir string) error           { return f.disk.MkdirAll(f.path(dir)) }
func (f embeddedFS) SyncDir(dir string) error            { return f.disk.SyncDir(f.path(dir)) }
func (f embeddedFS) Remove(name string) error            { return f.disk.Remove(f.path(name)) }
func (f embeddedFS) Rename(from, to string) error        { return f.disk.Rename(f.path(from), f.path(to)) }
func (f embeddedFS) List(dir string) ([]string, error)   { return f.disk.List(f.path(dir)) }
func (f embeddedFS) Lock(name string) (io.Closer, error) { return f.disk.Lock(f.path(name)) }

func (f embeddedFS) Create(name string) (wal.File, error) {
	return f.observe(f.disk.Create(f.path(name)))
}

func (f embeddedFS) Open(name string) (wal.File, error) {
	return f.observe(f.disk.Open(f.path(name)))
}

func (f embeddedFS) observe(file wal.File, err error) (wal.File, error) {
	if err != nil {
		return nil, err
	}
	return &observedFile{File: file, process: f.process}, nil
}

// embedded is the process's node of the multi-region cluster, nil if none runs.
func (p *Process) embedded() *node.Node {
	if nodes := p.server.Clusters().Nodes(); len(nodes) > 1 {
		return nodes[1]
	}
	return nil
}
