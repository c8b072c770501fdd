package loop

import "runtime"

var cpus = runtime.GOMAXPROCS(0)

// CPUs returns how many CPUs the process could use when it started, given its affinity and its
// container's quota. Use it to size limits, because a node changes GOMAXPROCS with its load.
func CPUs() int { return cpus }
