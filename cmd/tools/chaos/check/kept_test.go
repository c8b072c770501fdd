package check

import "testing"

func TestWriteInDoubtTakesEffectOnce(t *testing.T) {
	for between, late := range map[int]bool{0: true, 1: false} {
		k := NewKept()
		k.Doubt("key", 1)
		k.Read("key", between)
		k.Try("key", 2)
		k.Ack("key", 2)
		k.Read("key", 1)
		if err := k.Check(map[string]int{"key": 1}); (err == nil) != late {
			t.Errorf("after a read of %d between the writes: %v", between, err)
		}
	}
}
