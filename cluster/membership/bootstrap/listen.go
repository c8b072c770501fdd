package bootstrap

import (
	"fmt"
	"time"
)

// A node that bootstraps alone cannot tell its first start from the loss of its disk. Other nodes may have joined
// it since, which its settings do not list. Those probe it once a second, so it first listens for them.

// Blocker says why this node does not bootstrap a region although it needs no other, or returns "".
func (j *Joiner) Blocker() string {
	if j.opts.ListenFirst == 0 || j.opts.Identity.Read().HasJoined() {
		return ""
	}
	if caller := j.opts.Caller(); caller != "" {
		return fmt.Sprintf("region %s exists already, because its node %s has called: this node has an empty disk, and waits to join it", j.opts.Region, caller)
	}
	if began := j.began.Load(); began == nil || time.Since(*began) < j.opts.ListenFirst {
		return fmt.Sprintf("this node has an empty disk, and listens for %s for the nodes of an existing region %s before it starts a new one", j.opts.ListenFirst, j.opts.Region)
	}
	return ""
}
