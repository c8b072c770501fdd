package process

import (
	"log/slog"
	"sync"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// operatorAccess holds the secrets of the operations port that are not access keys.
type operatorAccess struct {
	key    *opsguard.LocalKey // nil if the node accepts any credentials
	token  *opsguard.Token    // nil for none
	logger *slog.Logger

	mu      sync.Mutex
	unsaved bool
}

func (a *operatorAccess) open(c *Config) (err error) {
	a.logger = c.Logger
	if a.token, err = opsguard.ReadToken(c.MetricsTokenFile); err != nil {
		return err
	}
	listener, dir := c.Operations, c.Node.Dir
	if listener == nil && c.OperationsOnAPI {
		listener = c.API
	}
	if c.Node.InMemory {
		dir = ""
	}
	if c.Credentials != "" && listener != nil {
		a.key, err = opsguard.NewLocalKey(listener.Addr().String(), dir)
	}
	return err
}

// saveKey only logs a failure: a full disk must not keep the node down, and signed requests still work.
func (a *operatorAccess) saveKey() {
	if a.key == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	err := a.key.Save()
	if err != nil && !a.unsaved {
		a.logger.Warn("failed to write the operator key; until that succeeds, commands on this machine need access keys", "error", err)
	}
	a.unsaved = err != nil
}

// LocalKey returns the key of local operators, or nil if they need none.
func (p *Process) LocalKey() *opsguard.LocalKey { return p.operators.key }
