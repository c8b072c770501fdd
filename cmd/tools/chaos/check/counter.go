package check

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// IncrementsKept is the guarantee that Counter checks.
const IncrementsKept = "a counter has every acknowledged increment, and no refused one"

// Counter checks a counter that starts at 0. It checks each returned value, because increments of
// unknown outcome could hide a loss in the total. It is safe for concurrent use.
type Counter struct {
	mu       sync.Mutex
	returned map[int]bool
	// possible counts the increments that have begun and were not refused.
	highest, acknowledged, possible int
	findings                        []string
}

// Increment runs and records one attempt, which returns the counter's new value.
func (c *Counter) Increment(attempt func() (int, Outcome)) {
	c.mu.Lock()
	before := c.highest
	c.possible++
	c.mu.Unlock()
	value, outcome := attempt()
	c.mu.Lock()
	defer c.mu.Unlock()
	if outcome == Refused {
		c.possible--
	}
	if outcome != Done {
		return
	}
	if c.returned[value] {
		c.findings = append(c.findings, fmt.Sprintf("two increments returned %d", value))
	} else if value <= before {
		c.findings = append(c.findings, fmt.Sprintf("an increment returned %d after another had returned %d", value, before))
	}
	if c.returned == nil {
		c.returned = map[int]bool{}
	}
	c.returned[value], c.highest = true, max(c.highest, value)
	c.acknowledged++
}

// Acknowledged counts the increments that succeeded.
func (c *Counter) Acknowledged() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acknowledged
}

// Check checks the increments, and the final value in each given region.
func (c *Counter) Check(final map[string]int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	findings := slices.Clone(c.findings)
	for _, region := range slices.Sorted(maps.Keys(final)) {
		if value := final[region]; value < c.highest || value > c.possible {
			findings = append(findings, fmt.Sprintf("%s has %d, want %d to %d", region, value, c.highest, c.possible))
		}
	}
	return report(IncrementsKept, findings)
}
