package checkpoint

import (
	"encoding/hex"
	"testing"
)

func marked(h History, epochs ...uint32) History {
	for _, epoch := range epochs {
		h = h.Add(epoch, h.Head+1)
	}
	return h
}

func whole(h History) Replica { return Replica{{Process: 1, History: h}} }

func halves(left, right History) Replica {
	return Replica{{Hi: []byte("m"), Process: 1, History: left}, {Lo: []byte("m"), Process: 1, History: right}}
}

func TestVerify(t *testing.T) {
	snapshot := marked(History{}, 1, 1)
	h := marked(snapshot, 1)
	long := h
	for i := range uint32(maxEpochs) {
		long = marked(long, 2+i)
	}
	for name, tt := range map[string]struct {
		before, after Replica
		want          Result
	}{
		"unchanged":           {whole(h), whole(h), Intact},
		"later epochs":        {whole(h), whole(marked(h, 1, 2, 3)), Intact},
		"split":               {whole(h), halves(marked(h, 2), h), Intact},
		"restarted":           {whole(h), Replica{{Process: 2, History: h}}, Interrupted},
		"trimmed":             {whole(h), whole(long), TooOld},
		"oldest kept epoch":   {whole(marked(h, 2)), whole(long), Intact},
		"restored":            {whole(h), whole(snapshot), RolledBack},
		"restored and ahead":  {whole(h), whole(marked(snapshot, 2, 2, 3)), RolledBack},
		"restored twice":      {whole(marked(snapshot, 2)), whole(marked(snapshot, 3)), RolledBack},
		"one child restored":  {whole(h), halves(h, snapshot), RolledBack},
		"split lost":          {halves(h, marked(h, 2)), whole(h), RolledBack},
		"split lost and made": {halves(h, marked(h, 2)), halves(h, marked(h, 3)), RolledBack},
	} {
		if got, err := tt.after.Verify(tt.before.Checkpoint()); got != tt.want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, tt.want)
		}
	}
	if _, err := whole(h).Verify(whole(h).Checkpoint()[:10]); err == nil {
		t.Error("a truncated checkpoint was accepted")
	}
	if got := hex.EncodeToString([]byte(whole(h).Checkpoint())); got != "0000000000000001"+"51d8e999"+"00000001"+"03" {
		t.Errorf("the stored format has changed: %s", got)
	}
}

func TestAssemble(t *testing.T) {
	both := halves(History{}, History{})
	for _, part := range []Replica{nil, both[:1], both[1:]} {
		if _, ok := Assemble(part); ok {
			t.Errorf("%v is taken for all keys", part)
		}
	}
	if got, ok := Assemble([]Partition{both[1], both[0]}); !ok || got.Checkpoint() != both.Checkpoint() {
		t.Errorf("got %v", got)
	}
}
