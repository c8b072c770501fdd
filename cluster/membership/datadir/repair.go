package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	// DamagedDir holds the files of a replaced disk. The data directory, the state and the log each have
	// their own, because they may be on different file systems.
	DamagedDir = "damaged"

	repairFile = "damage.json"
	// checkpointFile exists in the state directory once it holds data.
	checkpointFile = "CHECKPOINT"
	maxFindings    = 20
	// leastFree is what a new log and an empty store need, with a margin.
	leastFree = 512 << 20
)

// Phase is a step of the repair of a data directory.
type Phase string

// The phases. The zero value means that no repair is in progress.
const (
	// Waiting leaves the damaged files in place, unused, until the region admits the new disk.
	Waiting Phase = "waiting"
	// Retrying uses the old files again, because they have passed verification.
	Retrying Phase = "retrying"
	// Replacing sets the old files aside and creates the new disk.
	Replacing Phase = "replacing"
	// Rebuilding keeps the old files until the new disk has caught up.
	Rebuilding Phase = "rebuilding"
)

// Repair is the state of a directory's repair, and its history.
type Repair struct {
	Phase Phase `json:"phase"`
	// Disk is the identity of the new disk. Its Node is empty if the old identity was unreadable.
	Disk Record `json:"disk,omitzero"`
	// Waited is set once a process has started in phase Waiting. Later ones verify the old files first.
	Waited bool `json:"waited,omitempty"`
	// ReadError says that the damage was a failed read, so the files may be intact.
	ReadError bool `json:"readError,omitempty"`
	// VerifyFirst makes the first start in phase Waiting verify the old files too.
	VerifyFirst bool `json:"verifyFirst,omitempty"`
	// Unverifiable says that no single file is at fault, so passing verification proves nothing.
	Unverifiable bool `json:"unverifiable,omitempty"`
	// Retries counts the recent returns to the old files. RetriedAt is the time of the last.
	Retries   int       `json:"retries,omitempty"`
	RetriedAt time.Time `json:"retriedAt,omitzero"`
	// Kept says, in phase Replacing, that an earlier copy is set aside already.
	Kept bool `json:"kept,omitempty"`
	// Failures counts the rebuilds in a row that damage has interrupted.
	Failures int               `json:"failures,omitempty"`
	Findings []finding.Finding `json:"findings,omitempty"`
}

// Repairs is the file that stores a Repair. It exists once damage has been found.
type Repairs struct{ file[Repair] }

// LoadRepairs reads the file. If it is damaged, the result is empty and comes with that error.
func LoadRepairs(c *Options) (*Repairs, error) {
	var stored Repair
	var err error
	if !c.InMemory {
		stored, err = readFile[Repair](filepath.Join(c.Dir, repairFile))
	}
	r := &Repairs{}
	r.init(c, repairFile, stored)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return r, nil
	case !slices.Contains([]Phase{"", Waiting, Retrying, Replacing, Rebuilding}, stored.Phase):
		return r, storage.Validationf("%s was written by a newer release", r.path)
	}
	return r, err
}

// Path names the file.
func (r *Repairs) Path() string { return r.path }

// Add appends a finding, unless its file is being repaired already, and drops the oldest beyond the limit.
func (r *Repair) Add(f finding.Finding) {
	if !slices.ContainsFunc(r.Findings, func(old finding.Finding) bool { return old.File == f.File && old.State != finding.Repaired }) {
		r.Findings = append(slices.Clone(r.Findings[max(0, len(r.Findings)-maxFindings+1):]), f)
	}
}

// Begin starts to wait for a new disk. old is the damaged disk's identity, or empty.
func (r *Repair) Begin(old Record) {
	if old.Node == "" {
		old = r.Disk
	}
	store := r.Disk.Store // the region may have admitted it already, and it has never voted
	if r.Phase != Waiting && r.Phase != Retrying {
		store = uuid.NewString()
	}
	if r.Phase == Rebuilding {
		r.Failures++
	}
	r.Phase, r.Waited = Waiting, false
	old.Boot = max(old.Boot, r.Disk.Boot)
	r.Disk = successor(old, store)
}

// Admit records that the region has admitted the new disk, whose identity is now disk.
func (r *Repairs) Admit(c *Options, disk Record) error {
	kept, err := HasSetAside(c)
	if err != nil {
		return err
	}
	return r.Update(func(r *Repair) { r.Phase, r.Disk, r.Kept = Replacing, successor(disk, disk.Store), kept })
}

// Finish ends the repair.
func (r *Repair) Finish() {
	*r = Repair{Findings: slices.Clone(r.Findings), Retries: r.Retries, RetriedAt: r.RetriedAt}
	for i := range r.Findings {
		r.Findings[i].State = finding.Repaired
	}
}

// successor keeps what a disk knows of its region, and nothing of its own data.
func successor(f Record, store string) Record {
	return Record{
		Node: f.Node, Region: f.Region, Cluster: f.Cluster, Account: f.Account, RegionID: f.RegionID, Left: f.Left, Store: store, Boot: f.Boot,
		ClusterVersion: f.ClusterVersion, Catalog: f.Catalog, Addresses: f.Addresses, Encrypted: f.Encrypted,
		History: History{Incarnations: f.Incarnations},
	}
}

// NewDisk returns the identity of the disk that is to replace the damaged one.
func (r *Repairs) NewDisk(c *Options) (*Identity, error) {
	f := r.Read().Disk
	if f.Node == "" {
		f.Node, f.Region = c.ID, c.Region
	}
	if f.Encrypted && len(c.Keys) == 0 {
		return nil, errNoKey(c.Dir)
	}
	return NewIdentity(c, f)
}

// place is a directory with files of the disk.
type place struct {
	fs    wal.FS
	dir   string
	files func(wal.FS, string) ([]string, error)
}

func places(c *Options) []place {
	logFS, logDir := c.Log()
	return []place{
		{wal.OS(), filepath.Join(c.Dir, StateDir), regularFiles},
		{logFS, logDir, wal.Files},
		{wal.OS(), c.Dir, func(fs wal.FS, dir string) ([]string, error) {
			names, err := fs.List(dir)
			return slices.DeleteFunc(names, func(name string) bool { return name != encryptionFile && name != identityFile }), err
		}},
	}
}

func regularFiles(_ wal.FS, dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// CheckState refuses a disk that has run before, but whose state directory is empty.
func CheckState(dir string, f Record) error {
	state := filepath.Join(dir, StateDir)
	names, err := regularFiles(nil, state)
	if err == nil && len(names) == 0 && len(f.Starts) > 0 {
		return storage.Damaged(state, errors.New("its files are missing"))
	}
	return err
}

// Replace carries out phase Replacing. It may be repeated after a crash. If an earlier copy is set aside
// already, the present files are an incomplete rebuild, and are deleted.
func (r *Repairs) Replace(c *Options) error {
	id, err := r.NewDisk(c)
	if err != nil {
		return err
	}
	for _, p := range places(c) {
		if err := p.setAside(r.Read().Kept); err != nil {
			return fmt.Errorf("set the damaged files aside: %w", err)
		}
	}
	if len(c.Keys) > 0 {
		if _, err := createSealer(c, filepath.Join(c.Dir, encryptionFile)); err != nil {
			return err
		}
	}
	if err := id.Update(func(*Record) {}); err != nil {
		return err
	}
	return r.Update(func(r *Repair) { r.Phase = Rebuilding })
}

func (p place) setAside(discard bool) error {
	aside := filepath.Join(p.dir, DamagedDir)
	if err := p.fs.MkdirAll(aside); err != nil {
		return err
	}
	moved, err := p.fs.List(aside)
	if err != nil {
		return err
	}
	names, err := p.files(p.fs, p.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		// A file that is there twice was created by an interrupted attempt.
		if path := filepath.Join(p.dir, name); discard || slices.Contains(moved, name) {
			err = p.fs.Remove(path)
		} else {
			err = p.fs.Rename(path, filepath.Join(aside, name))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(p.fs.SyncDir(aside), p.fs.SyncDir(p.dir))
}

// HasSetAside reports whether files of a replaced disk are left.
func HasSetAside(c *Options) (bool, error) { return exists(filepath.Join(c.Dir, DamagedDir)) }

// DeleteSetAside deletes the files of a replaced disk.
func DeleteSetAside(c *Options) error {
	for _, p := range places(c) {
		aside := filepath.Join(p.dir, DamagedDir)
		names, err := p.fs.List(aside)
		for _, name := range names {
			err = errors.Join(err, ignoreMissing(p.fs.Remove(filepath.Join(aside, name))))
		}
		if err == nil {
			err = errors.Join(ignoreMissing(p.fs.Remove(aside)), p.fs.SyncDir(p.dir))
		}
		if err = ignoreMissing(err); err != nil {
			return fmt.Errorf("delete the damaged files: %w", err)
		}
	}
	return nil
}

// LacksSpace reports whether a new disk could not even be opened. measure may be nil.
func LacksSpace(c *Options, measure func(dir string) (engine.Space, error)) bool {
	if measure == nil {
		measure = func(dir string) (engine.Space, error) {
			var s syscall.Statfs_t
			err := syscall.Statfs(dir, &s)
			return engine.Space{Free: uint64(s.Bavail) * uint64(s.Bsize)}, err
		}
	}
	return slices.ContainsFunc([]string{StateDir, LogDir}, func(name string) bool {
		s, err := measure(filepath.Join(c.Dir, name))
		return err == nil && s.Free < leastFree
	})
}
