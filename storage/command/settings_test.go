package command

import "testing"

func TestConflictLimitNeedsVersion9(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, ConflictRetentionMillis: 5, ConflictLimit: 300}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	golden(t, "command-configure-limit", b)
	var c Command
	if err := DecodeInto(&c, b, V8); err == nil {
		t.Error("version 8 reads a conflict limit")
	}
	if err := DecodeInto(&c, b, V9); err != nil || c.Settings.ConflictLimit != 300 || c.Settings.Stream != s.Stream || c.Settings.ConflictRetentionMillis != 5 {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(V8); older.RequiredVersion() > V8 {
		t.Errorf("settings for version 8 need version %d", older.RequiredVersion())
	}
}

func TestRevisedMergeNeedsVersion11(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, MergeAttributes: true, RevisedMerge: true}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	var c Command
	if err := DecodeInto(&c, b, V10); err == nil {
		t.Error("version 10 reads the setting")
	}
	if err := DecodeInto(&c, b, V11); err != nil || !c.Settings.RevisedMerge || c.Settings.Stream != s.Stream {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(V10); older.RequiredVersion() != V10 {
		t.Errorf("settings for version 10 need version %d", older.RequiredVersion())
	}
}

func TestExpiredValuesNeedVersion12(t *testing.T) {
	s := Settings{Epoch: 2, Stream: StreamSettings{ID: 1, View: ViewBoth}, RevisedMerge: true, ExpiredValues: true}
	b := (&Command{Kind: Configure, Settings: s}).Append(nil)
	var c Command
	if err := DecodeInto(&c, b, V11); err == nil {
		t.Error("version 11 reads the setting")
	}
	if err := DecodeInto(&c, b, V12); err != nil || !c.Settings.ExpiredValues || c.Settings.Stream != s.Stream {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
	if older := s.At(V11); older.RequiredVersion() != V11 {
		t.Errorf("settings for version 11 need version %d", older.RequiredVersion())
	}
}
