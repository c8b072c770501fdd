package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/storage/seal"
)

// givenFlags returns the values of the flags that have been set. Before loadSettings, that is the command line.
func givenFlags(flags *pflag.FlagSet) map[string][]string {
	given := map[string][]string{}
	flags.Visit(func(f *pflag.Flag) { given[f.Name] = flagValues(f) })
	return given
}

// nextSettings returns the settings that the same command line and environment would result in now.
func (s *serveSettings) nextSettings() (*serveSettings, error) {
	next, cmd := new(serveSettings), &cobra.Command{Use: serveName}
	next.flags(cmd)
	cmd.InitDefaultHelpFlag()
	acceptDays(cmd)
	for name, values := range s.commandLine {
		f := cmd.Flag(name)
		var err error
		if list, ok := f.Value.(pflag.SliceValue); ok {
			err = list.Replace(values)
		} else {
			err = f.Value.Set(values[0])
		}
		if f.Changed = true; err != nil {
			return nil, fmt.Errorf("--%s: %w", name, err)
		}
	}
	if isPipe(configPath(cmd)) {
		same := *s
		same.tls.keepers, same.parsed = nil, nil
		return &same, nil
	}
	if _, err := loadSettings(cmd); err != nil {
		return nil, err
	}
	return next, next.complete(cmd)
}

// checkNextStart returns the error with which the node would fail to start again. diskKey is the ID of the key
// of its data directory, if that is encrypted. It neither runs the key command nor reads pipes.
func (s *serveSettings) checkNextStart(diskKey string) error {
	next, err := s.nextSettings()
	if err != nil {
		return err
	}
	if _, err := newLogger(next.logLevel, next.logFormat); err != nil {
		return err
	}
	if next.memoryMB == 0 {
		next.memoryMB = defaultMemoryMB(memlimit.FromCgroup)
	}
	if t := next.tls; slices.ContainsFunc([]string{t.nodes.CA, t.nodes.Certificate, t.nodes.Key, t.api.Certificate, t.api.Key}, isPipe) {
		next.tls = tlsSettings{}
	}
	config, err := next.configWithoutListeners(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	if isPipe(config.Credentials) {
		config.Credentials = ""
	}
	if isPipe(config.MetricsTokenFile) {
		config.MetricsTokenFile = ""
	}
	if err := config.Check(); err != nil {
		return err
	}
	for _, address := range []string{next.apiListen, next.routingListen, next.peerListen, next.gossipListen, next.opsListen} {
		if _, _, err := net.SplitHostPort(address); err != nil && address != "" {
			return err
		}
	}
	if next.dataDir != s.dataDir {
		return next.encryption.checkKeys(nil)
	}
	if next.nodeID != s.nodeID || next.region != s.region {
		return fmt.Errorf("the data directory belongs to node %s of region %s", s.nodeID, s.region)
	}
	if next.account.id != s.account.id {
		return fmt.Errorf("the data directory belongs to a deployment with account ID %s, which cannot change", s.account.id)
	}
	return next.encryption.checkKeys(&diskKey)
}

// checkKeys reads the key file. Unless diskKey is nil, the file must open a data directory with that key.
func (s *encryptionSettings) checkKeys(diskKey *string) error {
	if s.file == "" && s.command != "" || isPipe(s.file) {
		return nil
	}
	keys, err := s.keys(context.Background())
	switch {
	case err != nil || diskKey == nil:
		return err
	case *diskKey == "" && len(keys) > 0:
		return errors.New("--" + keyFileFlag + " is set, but the data directory is not encrypted; see docs/operate/encryption.md")
	case *diskKey != "" && !slices.ContainsFunc(keys, func(k seal.Key) bool { return k.ID() == *diskKey }):
		return fmt.Errorf("--%s lacks the key %s of the data directory", keyFileFlag, *diskKey)
	}
	return nil
}

// isPipe reports whether a path names something that cannot be read twice, such as a process substitution.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}
