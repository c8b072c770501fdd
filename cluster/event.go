package cluster

import "fmt"

// EventKind is the category of an Event.
type EventKind string

// The kinds of events.
const (
	ElectionEvent EventKind = "election"
	SplitEvent    EventKind = "split"
	MoveEvent     EventKind = "move"
	RepairEvent   EventKind = "repair"
	LinkEvent     EventKind = "link"
)

// Event is a change that an operator may want to know about. It never contains item data.
type Event struct {
	Kind EventKind
	// Group is 0 and Table is empty if the event concerns none.
	Group GroupID
	Table string
	// Message is one sentence.
	Message string
	// Routine marks frequent, harmless events, such as planned leadership transfers.
	Routine bool
}

// EventFunc receives events from any goroutine. It must not block. A nil EventFunc discards them.
type EventFunc func(Event)

// Emit reports an event with a formatted message.
func (f EventFunc) Emit(e Event, format string, args ...any) {
	if f != nil {
		e.Message = fmt.Sprintf(format, args...)
		f(e)
	}
}
