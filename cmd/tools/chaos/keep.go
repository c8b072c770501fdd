package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
)

// unmountKeepingFiles replaces a disk by an ordinary directory with the same files. The
// disk is unmounted even if they cannot be copied.
func unmountKeepingFiles(d *fault.Disk) error {
	_ = d.Free() // fails unless the run ended while the disk was filled
	copied := d.Dir + ".copy"
	err := errors.Join(copyTree(copied, d.Dir), d.Close())
	if err == nil {
		err = errors.Join(os.Remove(d.Dir), os.Rename(copied, d.Dir))
	}
	if err != nil {
		return fmt.Errorf("keep the files of %s: %w", d.Dir, err)
	}
	return nil
}

func copyTree(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return os.Mkdir(filepath.Join(to, name), 0o700)
		case entry.Type().IsRegular():
			return copySparse(filepath.Join(to, name), filepath.Join(from, name))
		}
		return nil
	})
}

// copySparse leaves holes for zeros: the files of a killed storage engine are mostly holes.
func copySparse(to, from string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for offset := int64(0); ; {
		n, err := in.Read(block)
		if err == io.EOF {
			return out.Truncate(offset)
		}
		if err == nil && !bytes.Equal(block[:n], zeros[:n]) {
			_, err = out.WriteAt(block[:n], offset)
		}
		if err != nil {
			return err
		}
		offset += int64(n)
	}
}
