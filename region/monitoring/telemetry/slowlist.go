package telemetry

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// A node keeps slowKept requests, each with at most slowTables names.
const (
	slowKept   = 100
	slowTables = 10
)

// SlowRequest is an entry of the slow-request log. It has no keys, values, expressions or error messages.
type SlowRequest struct {
	// Time is when the request ended, by the node's own clock.
	Time      time.Time `json:"time"`
	ID        string    `json:"request"`
	Operation string    `json:"operation"`
	Tables    []string  `json:"tables,omitempty"`
	// Principal is the caller's ARN, if its signature was verified. Source is its IP address.
	Principal    string             `json:"principal,omitempty"`
	Source       string             `json:"source,omitempty"`
	Seconds      float64            `json:"seconds"`
	StageSeconds map[string]float64 `json:"stageSeconds"`
	Status       int                `json:"status"`
	Exception    string             `json:"exception,omitempty"`
}

// SlowRequests returns the requests that were logged last, oldest first.
func (t *Telemetry) SlowRequests() []SlowRequest {
	if t.slow == nil {
		return nil
	}
	t.slow.mu.Lock()
	defer t.slow.mu.Unlock()
	return slices.Clone(t.slow.mu.recent)
}

// keep copies the strings that may refer to the request's buffers.
func (s *slowLog) keep(o *awsjson.Observation, took time.Duration, tables []string) {
	r := SlowRequest{
		Time: time.Now().UTC(), ID: strings.Clone(o.Request.ID), Operation: strings.Clone(o.Operation), Source: o.Request.Source(),
		Seconds: rounded(took).Seconds(), StageSeconds: map[string]float64{}, Status: o.Status, Exception: o.Exception,
	}
	if caller := o.Request.Caller; caller != nil && o.Request.Authenticated() {
		r.Principal = caller.ARN
	}
	for _, name := range tables[:min(len(tables), slowTables)] {
		r.Tables = append(r.Tables, fmt.Sprintf("%.255s", name))
	}
	for stage, total := range o.Stages.Stages() {
		r.StageSeconds[stage.String()] = rounded(total.Sum).Seconds()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.recent = append(s.mu.recent[max(0, len(s.mu.recent)+1-slowKept):], r)
}
