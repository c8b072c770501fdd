package bugreport

import (
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

const (
	// reportTimeout is below the write timeout of the operations port.
	reportTimeout = 100 * time.Second
	// maxTransfers is how many of the files that may be large are in memory at once.
	maxTransfers = 4
)

// Manifest is manifest.json, the last file of an archive.
type Manifest struct {
	Region      string         `json:"region"`
	Time        time.Time      `json:"time"`
	CollectedBy cluster.NodeID `json:"collectedBy"`
	// Nodes lists those that have responded.
	Nodes   []cluster.NodeID `json:"nodes"`
	Missing []Missing        `json:"missing"`
}

// Missing says why an archive lacks a file. Without File it lacks the whole node, and without Node
// it may lack nodes whose names are unknown.
type Missing struct {
	Node   cluster.NodeID `json:"node,omitempty"`
	File   string         `json:"file,omitempty"`
	Reason string         `json:"reason"`
}

// handler streams one archive at a time.
type handler struct {
	node *node.Node
	busy sync.Mutex
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	profile, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("cpu"), "0"))
	if err != nil || profile < 0 || profile > maxProfile {
		http.Error(w, fmt.Sprintf("the duration of the CPU profile must be from 0 to %v", maxProfile), http.StatusBadRequest)
		return
	}
	if !h.busy.TryLock() {
		http.Error(w, "this node is collecting another bug report: try again when that has ended", http.StatusConflict)
		return
	}
	defer h.busy.Unlock()
	ctx, cancel := context.WithTimeout(r.Context(), reportTimeout)
	defer cancel()
	w.Header().Set("Content-Type", "application/zip")
	_ = http.NewResponseController(w).Flush() // audits the request before anything is collected
	a := archive{node: h.node, transfers: make(chan struct{}, maxTransfers), zip: zip.NewWriter(w)}
	_ = a.write(ctx, profile) // the archive then lacks its directory, so no reader accepts it
}

// archive is a report that is being written.
type archive struct {
	node      *node.Node
	transfers chan struct{}

	mu  sync.Mutex
	zip *zip.Writer
}

func (a *archive) write(ctx context.Context, profile time.Duration) error {
	m := Manifest{Region: a.node.Region(), Time: time.Now().UTC(), CollectedBy: a.node.ID(), Nodes: []cluster.NodeID{}, Missing: []Missing{}}
	registered := a.node.Catalog().State().NodeIDs()
	if len(registered) == 0 {
		m.Missing = append(m.Missing, Missing{Reason: fmt.Sprintf("node %s has not joined its region, and knows only the nodes that gossip has found", a.node.ID())})
	}
	ids := slices.Compact(slices.Sorted(slices.Values(slices.Concat(registered, a.node.LiveNodes()))))
	r := newRedactor(nil, nil, os.Environ())
	for i, missing := range loop.Map(ids, func(id cluster.NodeID) []Missing { return a.addNode(ctx, id, profile) }) {
		if len(missing) == 0 || missing[0].File != "" {
			m.Nodes = append(m.Nodes, ids[i])
		}
		for _, gap := range missing {
			gap.Reason = r.text(gap.Reason)
			m.Missing = append(m.Missing, gap)
		}
	}
	w, err := a.create("manifest.json")
	if err != nil {
		return err
	}
	if err := writeJSON(w, m); err != nil {
		return err
	}
	return a.zip.Close()
}

// addNode begins with the small files, which all nodes send at once. Silent nodes therefore cost
// one timeout together, and the CPU profiles cover the same time.
func (a *archive) addNode(ctx context.Context, id cluster.NodeID, profile time.Duration) (missing []Missing) {
	if err := a.addFile(ctx, id, request{File: settingsFile}); err != nil {
		return []Missing{{Node: id, Reason: transport.OutageReason(err)}}
	}
	add := func(r request) {
		if err := a.addFile(ctx, id, r); err != nil {
			missing = append(missing, Missing{id, r.File, transport.OutageReason(err)})
		}
	}
	if profile > 0 {
		add(request{cpuFile, profile})
	}
	names := []string{logFile, goroutinesFile, heapFile, eventsFile, metricsFile, statusFile}
	if id == a.node.ID() {
		names = append(names, samplesFile) // it covers all nodes
	}
	for _, name := range names {
		a.transfers <- struct{}{}
		add(request{File: name})
		<-a.transfers
	}
	return missing
}

func (a *archive) addFile(ctx context.Context, id cluster.NodeID, r request) error {
	compressed, err := a.fetch(ctx, id, r)
	if err != nil {
		return err
	}
	file, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	w, err := a.create("nodes/" + url.PathEscape(string(id)) + "/" + r.File)
	if err == nil {
		_, err = io.Copy(w, file)
	}
	return err
}

func (a *archive) create(name string) (io.Writer, error) {
	return a.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
}

var errReportTimeout = fmt.Errorf("the report reached its time limit of %v", reportTimeout)

func (a *archive) fetch(ctx context.Context, id cluster.NodeID, r request) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, errReportTimeout
	}
	start, timeout := time.Now(), r.Duration+fileTimeout
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch file, err := method.Call(call, a.node.Transport(), id, r); {
	case err == nil:
		return file, nil
	case ctx.Err() != nil:
		return nil, errReportTimeout
	case time.Since(start) >= timeout:
		return nil, fmt.Errorf("no answer within %v", timeout)
	default:
		return nil, err
	}
}
