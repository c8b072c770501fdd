package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Started is a deployment of three regions with three nodes each, which this program has started for fault
// injection.
type Started struct {
	*local.Deployment
	// Dir has their data and logs.
	Dir string
	*Plan
	// Missing is the reason why some faults are unavailable here, or nil if all are available.
	Missing error
	// Mounted is the small disks of some nodes.
	Mounted []*fault.Disk
}

const (
	delay = 10 * time.Millisecond
	// fullNode is the index of the node in each region whose disk can be filled. smallDisk is the size of that
	// disk, in MiB.
	fullNode  = 2
	smallDisk = 1024
)

// Start starts regions in a directory, prepared for the given kinds of faults, or for all but "partial" and "takeover" if none is given.
func Start(ctx context.Context, binary, dir string, kinds []string) (*Started, error) {
	dir, err := os.MkdirTemp(dir, "roundtable-chaos-")
	if err != nil {
		return nil, err
	}
	s := &Started{Dir: dir, Plan: &Plan{delay: delay, disks: map[*local.Node]*fault.Disk{}, kinds: kinds}}
	if len(kinds) == 0 {
		s.kinds = defaultKinds()
	}
	if err := s.start(ctx, binary); err != nil {
		return nil, errors.Join(err, s.Close(false))
	}
	return s, nil
}

func (s *Started) start(ctx context.Context, binary string) error {
	if slices.Contains(s.kinds, "full-disk") {
		if s.Missing = s.mount(); s.Missing != nil {
			s.kinds = slices.DeleteFunc(slices.Clone(s.kinds), func(kind string) bool { return kind == "full-disk" })
		}
	}
	if len(s.kinds) == 0 {
		return s.Missing
	}
	objects, err := filepath.Abs(filepath.Join(s.Dir, "objects"))
	if err != nil {
		return err
	}
	s.Deployment, err = local.New(local.Options{
		Binary: binary, Folder: s.Dir, Regions: len(local.Regions), Delay: delay, FaultInjection: true,
		GlobalEndpoint: slices.Contains(s.kinds, takeoverKind),
		// Truncate the Raft logs often, so that nodes that were down also need snapshots.
		Args: []string{"--trailing-logs", "256", "--snapshot-threshold", "128", "--snapshot-interval", "2s", "--checkpoint-every", "2s",
			"--object-store", "file://" + objects},
	})
	if err != nil {
		return err
	}
	s.deployment = s.Deployment
	s.damage = map[*local.Region]func(fault.Damage, int) fault.Fault{}
	for _, r := range s.Regions {
		s.damage[r] = fault.DamagedDisks(r, func(line string) { s.log("  " + line) })
	}
	for i, d := range s.Mounted {
		s.disks[s.Regions[i].Nodes[fullNode]] = d
	}
	ctx, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	return s.Deployment.Start(ctx)
}

// mount gives one node of each region a small disk for its data directory.
func (s *Started) mount() error {
	for _, region := range local.Regions {
		dir := filepath.Join(s.Dir, region, string(rune('a'+fullNode)))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		d, err := fault.NewDisk(dir, smallDisk)
		if err != nil {
			return err
		}
		s.Mounted = append(s.Mounted, d)
	}
	return nil
}

// Failures returns the unexpected failures of processes.
func (s *Started) Failures() error {
	var errs []error
	for _, p := range s.Processes() {
		errs = append(errs, p.Failure())
	}
	return errors.Join(errs...)
}

// Close stops the regions and unmounts their disks. It leaves the data and logs if keep is set.
func (s *Started) Close(keep bool) error {
	var errs []error
	if s.Deployment != nil {
		errs = append(errs, s.Deployment.Close())
	}
	if keep {
		for _, d := range s.Mounted {
			errs = append(errs, unmountKeepingFiles(d))
		}
		return errors.Join(errs...)
	}
	for _, d := range s.Mounted {
		errs = append(errs, d.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(s.Dir))...)
}
