// Package plan is what the sweep and the process under test agree on.
package plan

// A Mode says what one run of the process does.
type Mode string

const (
	// Setup makes the directory from which all cases of a phase start.
	Setup Mode = "setup"
	// Work runs a phase, and then the final checks.
	Work Mode = "work"
	// Recover follows a run that has exited. It starts the node and runs the final checks.
	Recover Mode = "recover"
)

// Run is the argument of the process, as JSON.
type Run struct {
	// Root holds the nodes' directories and the record of writes.
	Root      string
	Phase     string
	Mode      Mode
	Encrypted bool
	// Number counts the earlier runs in Root, so that virtual time does not go back.
	Number int
}

// Subject is the node whose disk fails, and its directory in Run.Root.
const Subject = "a"

// The process reports an event by a stat of EventPrefix and its name in the subject's directory. That
// orders events and file operations.
const (
	EventPrefix = "event:"
	// Begin and End enclose the operations that may fail.
	Begin, End = "begin", "end"
	// Stalled says that the node has waited for long, so a persistent fault should clear.
	Stalled = "stalled"
	// Ingested says that the engine ingests an SSTable, and RolledBack that it has undone a flush.
	Ingested, RolledBack = "ingested", "rolled-back"
	// Dropped says that it begins to drop a range of keys from the SSTables.
	Dropped = "dropped"
)

// Exit codes. Any other but 0 is a crash.
const (
	// Stopped says that the node has ended its process with an error.
	Stopped = 10
	// Failed says that the node has broken a guarantee.
	Failed = 11
)
