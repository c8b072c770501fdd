package command

import "testing"

func TestConflictLimitNeedsVersion9(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, ClashMillis: 5, ConflictLimit: 300}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	golden(t, "command-configure-limit", b)
	var c Command
	if err := DecodeInto(&c, b, EighthLevel); err == nil {
		t.Error("version 8 reads a conflict limit")
	}
	if err := DecodeInto(&c, b, NinthLevel); err != nil || c.Settings.ConflictLimit != 300 || c.Settings.Stream != s.Stream || c.Settings.ClashMillis != 5 {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(EighthLevel); older.Level() > EighthLevel {
		t.Errorf("settings for version 8 need version %d", older.Level())
	}
}

func TestRevisedMergeNeedsVersion11(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, MergeAttributes: true, RevisedMerge: true}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	var c Command
	if err := DecodeInto(&c, b, TenthLevel); err == nil {
		t.Error("version 10 reads the setting")
	}
	if err := DecodeInto(&c, b, EleventhLevel); err != nil || !c.Settings.RevisedMerge || c.Settings.Stream != s.Stream {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(TenthLevel); older.Level() != TenthLevel {
		t.Errorf("settings for version 10 need version %d", older.Level())
	}
}

func TestExpiredValuesNeedVersion12(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, RevisedMerge: true, ExpiredValues: true}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	var c Command
	if err := DecodeInto(&c, b, EleventhLevel); err == nil {
		t.Error("version 11 reads the setting")
	}
	if err := DecodeInto(&c, b, TwelfthLevel); err != nil || !c.Settings.ExpiredValues || c.Settings.Stream != s.Stream {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(EleventhLevel); older.Level() != EleventhLevel {
		t.Errorf("settings for version 11 need version %d", older.Level())
	}
}
