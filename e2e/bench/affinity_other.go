//go:build !linux

package main

func (l *lab) separateCPUs(start func() error) error {
	l.progress.say("the clients share the nodes' CPUs")
	return start()
}
