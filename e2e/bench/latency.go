package main

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cmd/bench/chart"
)

// writePlot writes a file beside the JSON results.
func (l *lab) writePlot(name string, plot chart.Chart) error {
	var svg bytes.Buffer
	if err := cmp.Or(plot.Write(&svg), l.write()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(l.settings.json), name), svg.Bytes(), 0o644)
}
