package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/region/auth/audit"
)

// openAuditLog leaves the default log to be created by its first event. By then the node has accepted and locked
// its data directory, and has started even if the disk is too full for a new file.
func (c *Config) openAuditLog() (*audit.Log, error) {
	if c.lacksDefaultAuditLog() {
		return audit.OpenLater(c.AuditLog, c.Logger), nil
	}
	return audit.Open(c.AuditLog, c.Logger)
}

func (c *Config) checkAuditLog() error {
	if c.lacksDefaultAuditLog() {
		return nil
	}
	return audit.Check(c.AuditLog)
}

// lacksDefaultAuditLog reports whether the log is the default one, and does not exist yet.
func (c *Config) lacksDefaultAuditLog() bool {
	if c.AuditLog != filepath.Join(c.Node.Dir, audit.DefaultName) {
		return false
	}
	_, err := os.Lstat(c.AuditLog)
	return errors.Is(err, fs.ErrNotExist)
}
