package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Schedule, list, verify and test backups, rotate their keys, or restore a lost region",
		Long: `Works with the backups and point-in-time recovery (PITR) archives in an object store.
To create or restore a single backup, use the DynamoDB API.`,
		Example: `  roundtable backup list --config /etc/roundtable/node.yaml
  roundtable backup verify --config /etc/roundtable/node.yaml
  roundtable backup drill Orders
  roundtable backup restore`,
	}
	cmd.AddCommand(backupPlanCommand(), listBackupsCommand(), verifyBackupsCommand(), backupKeysCommand(), backupDrillCommand(), restoreRegionCommand(), confirmMoveCommand())
	return cmd
}

// archiveSettings are those of a command that needs only the object store and the keys.
type archiveSettings struct {
	store      objstore.Config
	encryption encryptionSettings
	region     string
}

// attach adds the flags to cmd, and makes it call run with the archive.
func (s *archiveSettings) attach(cmd *cobra.Command, run func(a *archive.Archive, args []string) error) {
	f := cmd.Flags()
	f.String(configFlag, "", "a node's configuration file, from which to take the object store and the keys")
	objectStoreFlags(f, &s.store)
	acceptUnencryptedFlag(f, &s.store)
	s.encryption.flags(f)
	f.StringVar(&s.region, "source-region", "", "only the backups of this region")
	cmd.Annotations = map[string]string{nodeConfigAnnotation: "true"}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := settle(cmd); err != nil {
			return err
		}
		if s.store.URL == "" {
			return errors.New("specify --object-store, or --config with a node's configuration file")
		}
		keys, err := s.encryption.keys(cmd.Context())
		if err != nil {
			return err
		}
		stores, err := objstore.Open(s.store)
		if err != nil {
			return err
		}
		defer stores.Close()
		return run(archive.New(archive.Config{Store: stores.Archive(), Keys: keys, AcceptUnencrypted: s.store.AcceptUnencrypted}), args)
	}
}
