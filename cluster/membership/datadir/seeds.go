package datadir

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Seeds are the gossip addresses of other nodes, as this one last saw them.
type Seeds struct {
	Addresses []string `json:"addresses"`
	// Peers are the peer addresses of all other nodes of the region, including those that were down.
	Peers    []string `json:"peers"`
	RegionID string   `json:"regionId"`
	// Fingerprints identify the directory that may use them. A copy must not find the original's nodes.
	Fingerprints []string `json:"fingerprints"`
}

// For returns the addresses if the same directory has stored them in the same region.
func (s Seeds) For(regionID string, fingerprints []string) []string {
	if s.RegionID == regionID && slices.ContainsFunc(fingerprints, func(f string) bool { return slices.Contains(s.Fingerprints, f) }) {
		return s.Addresses
	}
	return nil
}

// Fingerprints returns hashes of a directory's inode with facts that are not on any disk: the kernel's boot
// ID, and the hardware addresses, which outlast a reboot. It leaves out what it cannot read from root.
func Fingerprints(root fs.FS, dir string) (all []string) {
	info, err := os.Stat(dir)
	if err != nil {
		return nil
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	if boot, err := fs.ReadFile(root, "proc/sys/kernel/random/boot_id"); err == nil {
		all = append(all, digest(string(boot), stat.Dev, stat.Ino))
	}
	// A snapshot has the same inodes, and a reboot may give it the original's device number.
	absolute, err := filepath.Abs(dir)
	if hardware := hardwareAddresses(root); err == nil && len(hardware) > 0 {
		all = append(all, digest(hardware, absolute, stat.Dev, stat.Ino))
	}
	return all
}

// hardwareAddresses returns the permanent addresses of the network devices. Those of virtual interfaces, and
// those that software has set, may be derived from the disk's content.
func hardwareAddresses(root fs.FS) (all []string) {
	devices, _ := fs.Glob(root, "sys/class/net/*/device") // fails only for an invalid pattern
	for _, device := range devices {
		read := func(name string) string {
			text, _ := fs.ReadFile(root, path.Join(path.Dir(device), name)) // an unreadable device is left out
			return strings.TrimSpace(string(text))
		}
		if address := read("address"); read("addr_assign_type") == "0" && strings.Trim(address, "0:") != "" {
			all = append(all, address)
		}
	}
	slices.Sort(all)
	return all
}
