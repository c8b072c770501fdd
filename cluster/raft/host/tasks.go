package host

import (
	"context"
	"sync"
)

// taskGroup owns goroutines that are stopped together.
type taskGroup struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func (t *taskGroup) init() { t.ctx, t.cancel = context.WithCancel(context.Background()) }

func (t *taskGroup) close() {
	t.cancel()
	t.wg.Wait()
}
