package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"time"
)

// archiver holds what all archives of a release share.
type archiver struct {
	date  time.Time
	level int // of compression
}

// create writes an archive of folder to a new file.
func create(name, folder string, write func(io.Writer, string) error) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(write(f, folder), f.Close())
}

// walk visits everything in folder in lexical order, with a mode that does not depend on the umask.
func walk(folder string, visit func(name string, mode fs.FileMode, content []byte) error) error {
	root := os.DirFS(folder)
	return fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return visit(name, fs.ModeDir|0o755, nil)
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", filepath.Join(folder, name))
		}
		content, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		if info.Mode()&0o100 != 0 {
			return visit(name, 0o755, content)
		}
		return visit(name, 0o644, content)
	})
}

func (a archiver) writeTar(w io.Writer, folder string) error {
	compressed, err := gzip.NewWriterLevel(w, a.level)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(compressed)
	err = walk(folder, func(name string, mode fs.FileMode, content []byte) error {
		header := &tar.Header{
			Name: path.Join(filepath.Base(folder), name), Mode: int64(mode.Perm()), Size: int64(len(content)), ModTime: a.date,
		}
		if mode.IsDir() {
			header.Name += "/"
			header.Typeflag = tar.TypeDir
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err := archive.Write(content)
		return err
	})
	return errors.Join(err, archive.Close(), compressed.Close())
}

// writeWheel follows https://packaging.python.org/specifications/binary-distribution-format/.
func (a archiver) writeWheel(w io.Writer, folder string) error {
	distInfo, err := fs.Glob(os.DirFS(folder), "*.dist-info")
	if err != nil {
		return err
	}
	if len(distInfo) != 1 {
		return fmt.Errorf("%s has %d .dist-info folders, but a wheel needs one", folder, len(distInfo))
	}
	archive := zip.NewWriter(w)
	archive.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) { return flate.NewWriter(w, a.level) })
	add := func(name string, mode fs.FileMode, content []byte) error {
		header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: a.date}
		header.SetMode(mode)
		file, err := archive.CreateHeader(header)
		if err == nil {
			_, err = file.Write(content)
		}
		return err
	}

	var rows [][]string
	err = walk(folder, func(name string, mode fs.FileMode, content []byte) error {
		if mode.IsDir() {
			return nil
		}
		sum := sha256.Sum256(content)
		rows = append(rows, []string{name, "sha256=" + base64.RawURLEncoding.EncodeToString(sum[:]), strconv.Itoa(len(content))})
		return add(name, mode, content)
	})
	if err != nil {
		return err
	}
	var record bytes.Buffer
	name := distInfo[0] + "/RECORD"
	if err := csv.NewWriter(&record).WriteAll(append(rows, []string{name, "", ""})); err != nil {
		return err
	}
	return errors.Join(add(name, 0o644, record.Bytes()), archive.Close())
}

func touch(folder string, date time.Time) error {
	return filepath.WalkDir(folder, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chtimes(name, date, date)
	})
}
