//go:build !linux

package fault

// Disk is a small file system of its own. There is none on this system.
type Disk struct{ Dir string }

// NewDisk fails.
func NewDisk(string, int) (*Disk, error) { return nil, ErrNotPermitted }

// Close fails.
func (d *Disk) Close() error { return ErrNotPermitted }

// NoMoreFiles fails.
func (d *Disk) NoMoreFiles() error { return ErrNotPermitted }

// Fill fails.
func (d *Disk) Fill(int64) error { return ErrNotPermitted }

// Free fails.
func (d *Disk) Free() error { return ErrNotPermitted }
