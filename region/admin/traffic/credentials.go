package traffic

import (
	"errors"
	"slices"
	"time"
)

// maxEarlier is how many of its earlier credentials files a node remembers.
const maxEarlier = 16

var errStaleCredentials = errors.New("at least half of the region's nodes have a newer credentials file: give this node the same one")

// Credentials is the node's credentials file, as an auth.Verifier has loaded it.
type Credentials interface {
	Digest() string
	FileKeys() (digest string, fingerprints []string)
	Withdraw(digest string, fingerprints []string)
	CheckStored() error
}

// credentialsFile describes the file that a node uses. Digest is empty if the node checks no credentials.
type credentialsFile struct {
	Digest string `json:"digest"`
	// Changed is when the node got these contents.
	Changed time.Time `json:"changed"`
	// Earlier has the digests that the node has had since it started.
	Earlier []string `json:"earlier,omitempty"`
	// Left says that the receiver has had this file too, since the sender got it.
	Left bool `json:"left,omitempty"`
	// Keys are sent only to a node with another digest.
	Keys []string `json:"keys,omitempty"`
}

// note records the digest that is in use. written is when the file was last modified.
func (f *credentialsFile) note(digest string, now time.Time, written func() time.Time) {
	if digest == f.Digest {
		return
	}
	changed := written()
	if f.Digest != "" {
		f.Earlier = append(slices.Clone(f.Earlier[max(0, len(f.Earlier)+1-maxEarlier):]), f.Digest)
		// An operator who moves an old file back into place means it to be the newest.
		changed = slices.MaxFunc([]time.Time{changed, now, f.Changed}, time.Time.Compare).Round(0)
	}
	f.Digest, f.Changed = digest, changed
}

// noteUndo dates the file by when it was put in place, if another node has seen this one leave the file that it still
// has. mv and cp -p keep the modification time. The other time is not used by itself, because chmod changes it too.
func (f *credentialsFile) noteUndo(other *credentialsFile, placed time.Time) {
	if other.Left && len(f.Earlier) == 0 && placed.After(f.Changed) {
		f.Changed = placed
	}
}

// replaces reports whether f is newer than other. Of two files, at most one replaces the other.
func (f *credentialsFile) replaces(other *credentialsFile) bool {
	if f.Digest == "" || other.Digest == "" || f.Digest == other.Digest {
		return false
	}
	return f.succeeded(other) || f.Changed.After(other.Changed) && !other.succeeded(f)
}

// succeeded reports whether f took the place of the file that another node started with, which may be a recent copy
// of an old one. If that node has had f before, it is the first to undo the change.
func (f *credentialsFile) succeeded(other *credentialsFile) bool {
	return !f.Left && len(other.Earlier) == 0 && slices.Contains(f.Earlier, other.Digest)
}

// newerFiles returns the reports of the nodes with a newer file than own, if they are at least half of the region's
// nodes. A wrong file on fewer therefore affects no other node, and the first nodes of a rollout are not stale.
func newerFiles(own credentialsFile, others []report, nodes int) []report {
	newer := slices.DeleteFunc(slices.Clone(others), func(r report) bool {
		own.Left = r.leftOwnFile
		return !r.File.replaces(&own)
	})
	if len(newer) == 0 || 2*len(newer) < nodes {
		return nil
	}
	return newer
}

// removedKeys returns the results of FileKeys that none of the newer files has.
func removedKeys(own []string, newer []report) []string {
	if len(newer) == 0 {
		return nil
	}
	kept := map[string]bool{}
	for _, r := range newer {
		for _, key := range r.File.Keys {
			kept[key] = true
		}
	}
	return slices.DeleteFunc(own, func(key string) bool { return kept[key] })
}
