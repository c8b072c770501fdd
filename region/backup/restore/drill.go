package restore

import (
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// DrillPrefix begins the name of a drill's temporary table. DrillTag on it names the source table.
const (
	DrillPrefix = "roundtable-drill-"
	DrillTag    = "roundtable:drill"
)

// DrillPolicy keeps the temporary table from revealing what the source's policies protect. IsDrill
// compares it with stored policies, so its text must not change.
const DrillPolicy = `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*",` +
	`"NotAction":["dynamodb:Describe*","dynamodb:ListTagsOfResource","dynamodb:DeleteTable"],"Resource":"*"}}`

// memberDrillPolicy replaces it for the copy of a member account's table. That is in the management account, whose
// users must not even describe it.
const memberDrillPolicy = `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"dynamodb:*","Resource":"*"}}`

// IsDrill reports whether t is a drill's temporary table. The region deletes those, and a user's table
// may have such a name and tag, so it also requires the policy that denies all access to items.
func IsDrill(t *catalog.Table) bool {
	return strings.HasPrefix(t.Name, DrillPrefix) && t.Tags[DrillTag] != "" && t.Policies[""].Text == DrillPolicyFor(t.Tags[DrillTag])
}

// DrillPolicyFor returns the policy for the copy of a table.
func DrillPolicyFor(source string) string {
	if member, _ := schema.SplitName(source); member != "" {
		return memberDrillPolicy
	}
	return DrillPolicy
}

// DrillLease is how long after its last request a drill counts as abandoned, and is cleaned up.
const DrillLease = 5 * time.Minute

// DrillStep is the last part of the route POST /drills/TABLE/ID/STEP. The client chooses the ID. It
// repeats each step until it is done, and may retry any request.
type DrillStep string

// The steps of a drill, in order.
const (
	// DrillBegin fixes the drill's time.
	DrillBegin DrillStep = "begin"
	// DrillSource scans the live table.
	DrillSource DrillStep = "source"
	// DrillUndo lists the items that have been written since the drill's time, as they were then.
	DrillUndo DrillStep = "undo"
	// DrillRestore restores the temporary table, DrillCopy scans it and DrillEnd deletes it.
	DrillRestore DrillStep = "restore"
	DrillCopy    DrillStep = "copy"
	DrillEnd     DrillStep = "end"
)

// DrillCursor is the body of a request. It holds a key, which must stay out of the audit log.
type DrillCursor struct {
	After []byte `json:"after,omitempty"`
}

// DrillReply is the response to a step.
type DrillReply struct {
	DrillCursor
	Done bool `json:"done,omitempty"`
	// Waiting says what the step waits for. The client pauses before it repeats the request.
	Waiting string      `json:"waiting,omitempty"`
	Items   []DrillItem `json:"items,omitempty"`

	// DrillBegin returns the rest. Keys has only the key schema, and Others are the temporary tables
	// of other drills.
	Time   time.Time     `json:"time,omitzero"`
	Keys   *schema.Table `json:"keys,omitempty"`
	Others []string      `json:"others,omitempty"`
}

// DrillItem is an encoded key and the SHA-256 of its item, which is empty if there is no item.
type DrillItem struct {
	Key    []byte `json:"k"`
	Digest []byte `json:"d,omitempty"`
}
