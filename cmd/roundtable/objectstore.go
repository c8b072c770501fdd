package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// objectStoreFlags adds the flags that locate the archive.
func objectStoreFlags(f *pflag.FlagSet, c *objstore.Config) {
	f.StringVar(&c.URL, "object-store", "", "object store for backups: s3://bucket/prefix, or file:///path shared by all nodes")
	f.StringVar(&c.Endpoint, "object-store-endpoint", "", "URL of an S3-compatible server (default: AWS)")
	f.StringVar(&c.Region, "object-store-region", "", "region of the S3 bucket (default: from the AWS configuration, or us-east-1)")
	f.BoolVar(&c.PathStyle, "object-store-path-style", false, "put the bucket in the URL's path instead of its host name, as most self-hosted servers require")
	f.DurationVar(&c.Timeout, "object-store-timeout", objstore.DefaultTimeout, "how long an object store operation may make no progress")
}

// acceptUnencryptedFlag is for the commands that take an encryption key.
func acceptUnencryptedFlag(f *pflag.FlagSet, c *objstore.Config) {
	f.BoolVar(&c.AcceptUnencrypted, "accept-unencrypted-backups", false,
		"despite an encryption key, use backups from before encryption was turned on; anyone who can write to the object store can forge such a backup")
}

// nodeStoreFlags adds the object store flags of a node.
func nodeStoreFlags(f *pflag.FlagSet, c *objstore.Config) {
	objectStoreFlags(f, c)
	f.StringSliceVar(&c.Buckets, "object-store-buckets", nil, "what exports and imports may use: bucket, bucket/prefix or *")
	f.Var(&verifyBandwidth{"8MiB", &c.VerifyBandwidth}, verifyBandwidthFlag, "cap per second on the background verification of backups, or none; a request counts as 256KiB")
	f.DurationVar(&c.PITRInterval, "pitr-interval", objstore.DefaultPITRInterval,
		"how often point-in-time recovery uploads changes, from 10s to 5m; a longer one costs fewer requests, but a lost region loses the writes of up to 2.5 intervals")
	interval := f.Lookup("pitr-interval")
	interval.Value = pitrInterval{interval.Value}
}

// pitrInterval checks the range of that flag, also where no store is opened.
type pitrInterval struct{ pflag.Value }

func (v pitrInterval) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil && (d < objstore.DefaultPITRInterval || d > objstore.MaxPITRInterval) {
		return errors.New("it must be between 10s and 5m")
	}
	return v.Value.Set(text)
}

const verifyBandwidthFlag = "object-store-verify-bandwidth"

// verifyBandwidth is the pflag.Value of that flag.
type verifyBandwidth struct {
	text  string
	bytes *int64
}

func (b *verifyBandwidth) String() string { return b.text }
func (b *verifyBandwidth) Type() string   { return "string" }

func (b *verifyBandwidth) Set(text string) error {
	bytes, err := parseBandwidth(verifyBandwidthFlag, text)
	if err == nil {
		b.text, *b.bytes = text, cmp.Or(bytes, math.MaxInt64)
	}
	return err
}

// localStoreFlags is nodeStoreFlags for commands that call defaultStore.
func localStoreFlags(f *pflag.FlagSet, c *objstore.Config) {
	nodeStoreFlags(f, c)
	f.Lookup("object-store").Usage = "object store for backups: s3://bucket/prefix or file:///path (default: the folder objects in --data, with all buckets allowed)"
}

// defaultStore selects a folder in dataDir unless c names a store. Without dataDir the folder is
// temporary, and cleanup removes it. Nothing is created until the store is used. Any folder accepts
// requests for encryption, so that code written for AWS runs unchanged.
func defaultStore(c *objstore.Config, dataDir string) (cleanup func(), err error) {
	cleanup, c.PretendEncryption = func() {}, true
	if c.URL != "" {
		return cleanup, nil
	}
	if dataDir == "" {
		dataDir = filepath.Join(os.TempDir(), "roundtable-"+rand.Text())
		cleanup = func() { _ = os.RemoveAll(dataDir) }
	}
	dir, err := filepath.Abs(filepath.Join(dataDir, "objects"))
	c.URL = "file://" + dir
	if c.Buckets == nil {
		c.Buckets = []string{"*"}
	}
	return cleanup, err
}

// showObjectStore prints each node's view of the object store, if any node has one.
func showObjectStore(w io.Writer, s status.Status) {
	if len(s.ObjectStore) == 0 {
		return
	}
	fmt.Fprintln(w, "\nOBJECT STORE\tNODE\tSTATE")
	for _, n := range s.Nodes {
		switch h, configured := s.ObjectStore[n.ID]; {
		case h.State == objstore.Failing:
			fmt.Fprintf(w, "%s\t%s\tfailing since %s: %s\n", h.URL, n.ID, h.Since.Format(time.RFC3339), oneLine(h.Error))
		case configured:
			fmt.Fprintf(w, "%s\t%s\t%s\n", h.URL, n.ID, h.State)
		case n.Reachable:
			fmt.Fprintf(w, "-\t%s\tnot configured: set --object-store on every node\n", n.ID)
		}
	}
}
