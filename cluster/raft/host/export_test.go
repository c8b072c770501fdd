package host

import "testing/synctest"

// StallCheckpoints makes checkpoints wait until resume is called.
func (h *Host) StallCheckpoints() (resume func()) {
	synctest.Wait()
	stalled := make(chan struct{})
	c := h.checkpoints
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkpoint = func() error {
		<-stalled
		return h.checkpoint()
	}
	return func() { close(stalled) }
}

// StallVerifications makes the reads of whole copies wait until resume is called.
func (h *Host) StallVerifications() (resume func()) {
	h.verifier.slot <- struct{}{}
	return func() { <-h.verifier.slot }
}
