package trigger

import "testing"

func TestDiskGuardPurgesTheLargestAccount(t *testing.T) {
	holding := []holder{{member: "a", bytes: 600}, {member: "b", bytes: 500}, {member: "b", bytes: 90}}
	if got := largest(holding); got != holding[0] {
		t.Errorf("while a holds the most: %+v", got)
	}
	if got := largest(append(holding, holder{member: "b", bytes: 20})); got != holding[1] {
		t.Errorf("while b holds the most: %+v", got)
	}
}
