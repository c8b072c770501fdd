package iofault

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// maxFileData bounds the data in a file of the workload. Badger's files are longer, but sparse.
const maxFileData = 1 << 20

// An image is a saved directory tree.
type image []savedFile

type savedFile struct {
	name string
	dir  bool
	// data lacks the trailing zeros.
	data []byte
	size int64
}

func saveImage(t *testing.T, root string) (im image) {
	must.Succeed(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			im = append(im, savedFile{name: name, dir: true})
			return nil
		}
		f, err := os.Open(filepath.Join(root, name))
		must.Succeed(t, err)
		defer f.Close()
		data, err := io.ReadAll(io.LimitReader(f, maxFileData))
		must.Succeed(t, err)
		size, err := f.Seek(0, io.SeekEnd)
		im = append(im, savedFile{name: name, data: bytes.TrimRight(data, "\x00"), size: size})
		return err
	}))
	return im
}

// restore returns a new copy. The caller removes it.
func (im image) restore(t *testing.T) string {
	parent := os.Getenv("TMPDIR")
	if _, err := os.Stat("/dev/shm"); parent == "" && err == nil {
		parent = "/dev/shm"
	}
	root, err := os.MkdirTemp(parent, "iofault")
	must.Succeed(t, err)
	root, err = filepath.EvalSymlinks(root)
	must.Succeed(t, err)
	for _, f := range im {
		path := filepath.Join(root, f.name)
		if f.dir {
			must.Succeed(t, os.MkdirAll(path, 0o700))
			continue
		}
		must.Succeed(t, os.WriteFile(path, f.data, 0o600))
		must.Succeed(t, os.Truncate(path, f.size))
	}
	return root
}
