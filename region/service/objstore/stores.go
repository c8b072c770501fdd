package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
)

const (
	// reserved is a key segment that no request can reach in any bucket. That also protects the
	// archives of other deployments, and ours under a bucket alias.
	reserved = "_roundtable"
	// ArchivePrefix is where the archive lies in a folder, or under an S3 prefix.
	ArchivePrefix = reserved + "/archive/"
	// DefaultTimeout is the default of Config.Timeout.
	DefaultTimeout = 30 * time.Second
	// DefaultVerifyBandwidth is the default of Config.VerifyBandwidth.
	DefaultVerifyBandwidth = 8 << 20
	// DefaultPITRInterval is the default and the minimum of Config.PITRInterval, and MaxPITRInterval its maximum.
	DefaultPITRInterval, MaxPITRInterval = 10 * time.Second, 5 * time.Minute
)

// Config selects an object store.
type Config struct {
	// URL is s3://bucket/prefix or file:///path.
	URL string
	// Backend is used like a folder, in place of URL.
	Backend Store
	// Endpoint, Region and PathStyle override the AWS SDK's settings.
	Endpoint, Region string
	PathStyle        bool
	// Buckets lists what requests may name: "bucket", "bucket/prefix" or "*".
	Buckets []string
	// PretendEncryption lets a folder accept requests for AES256, without effect. It is for development.
	PretendEncryption bool
	// Encrypted says that the node has an encryption key. It then exports to a folder only with PlaintextExports.
	Encrypted, PlaintextExports bool
	// AcceptUnencrypted is passed on to the archive, as archive.Config.AcceptUnencrypted.
	AcceptUnencrypted bool
	// Timeout ends an operation that has made no progress for this long.
	Timeout time.Duration
	// VerifyBandwidth caps the background verification of the archive, in bytes a second.
	VerifyBandwidth int64
	// PITRInterval is the period at which point-in-time recovery uploads changes.
	PITRInterval time.Duration

	// Registry, Meters and Logger are optional.
	Registry Registry
	Meters   metric.MeterProvider
	Logger   *slog.Logger
}

// Stores gives access to the archive and to the buckets of requests.
type Stores struct {
	location
	url     string
	root    Store     // what the URL names
	s3      *s3Client // nil for a folder
	allowed []location
	timeout time.Duration
	monitor *monitor
	shared  *sharedCheck
	// plaintext is set for a folder that does not pretend to encrypt.
	plaintext bool
	// refusesExports is set if that plaintext would defeat the node's encryption.
	refusesExports bool

	verifyBandwidth int64
	pitrInterval    time.Duration
}

// location is a bucket and a prefix that is empty or ends with a slash.
type location struct{ bucket, prefix string }

func parseLocation(text string) (location, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimSuffix(text, "/")+"/", "/")
	return location{bucket, prefix}, cmp.Or(checkBucket(bucket), checkPrefix(prefix))
}

// Open validates c. It does no I/O, so a store that is down cannot delay a start. It returns nil
// if c names no store.
func Open(c Config) (*Stores, error) {
	s := &Stores{url: cmp.Or(c.URL, "memory"), root: c.Backend, timeout: cmp.Or(c.Timeout, DefaultTimeout)}
	s.verifyBandwidth = cmp.Or(max(0, c.VerifyBandwidth), DefaultVerifyBandwidth)
	s.pitrInterval = cmp.Or(c.PITRInterval, DefaultPITRInterval)
	var err error
	switch {
	case s.pitrInterval < DefaultPITRInterval || s.pitrInterval > MaxPITRInterval:
		err = errors.New("--pitr-interval must be between 10s and 5m")
	case c.Timeout < 0:
		err = errors.New("--object-store-timeout must be positive")
	case strings.HasPrefix(c.URL, "s3://"):
		err = s.openS3(c)
	case c.Endpoint != "" || c.Region != "" || c.PathStyle:
		err = errors.New("--object-store-endpoint, -region and -path-style need --object-store s3://bucket/prefix")
	case strings.HasPrefix(c.URL, "file:///"):
		s.root = newFolder(strings.TrimPrefix(c.URL, "file://"))
	case c.URL != "":
		err = errors.New("--object-store must be s3://bucket/prefix or file:///absolute/path")
	case c.Backend == nil && len(c.Buckets) > 0:
		err = errors.New("--object-store-buckets needs --object-store")
	}
	if err != nil || s.root == nil {
		return nil, err
	}
	if s.allowed, err = parseAllowed(c.Buckets); err != nil {
		return nil, err
	}
	_, mounted := s.root.(*folder)
	s.plaintext = mounted && !c.PretendEncryption
	s.refusesExports = s.plaintext && c.Encrypted && !c.PlaintextExports
	s.shared = &sharedCheck{store: timed{s.root, s.timeout}, registry: c.Registry, mounted: mounted}
	if s.monitor, err = newMonitor(c.Meters, c.Logger); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Stores) openS3(c Config) (err error) {
	if strings.ContainsAny(c.URL, "@?") {
		return errors.New("--object-store takes no credentials or options: use the AWS environment variables and the --object-store-* flags")
	}
	if s.location, err = parseLocation(strings.TrimPrefix(c.URL, "s3://")); err != nil {
		return fmt.Errorf("--object-store: %w", err)
	}
	if c.Endpoint != "" {
		u, err := url.Parse(c.Endpoint)
		if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Scheme != "http" && u.Scheme != "https" {
			return errors.New("--object-store-endpoint must be an http:// or https:// URL without credentials or a query")
		}
	}
	s.s3 = &s3Client{config: c}
	s.root = prefixed{s3Bucket{client: s.s3, name: s.bucket}, s.prefix}
	return nil
}

// Over uses a store like a folder, with all buckets allowed.
func Over(backend Store) *Stores {
	s, _ := Open(Config{Backend: backend, Buckets: []string{anyBucket}}) // always valid
	return s
}

// Archive is the store of backups.
func (s *Stores) Archive() Store {
	return prefixed{resuming{monitored{timed{s.root, s.timeout}, s.monitor, s.shared, areaArchive}}, ArchivePrefix}
}

// ReportedEncryption returns the algorithm to report for objects that were written with BucketOptions.SSEAlgorithm, or ""
// if none is known. An S3 server confirms only what was requested: its buckets need not encrypt by default, as AWS's do.
// It accepts a nil receiver.
func (s *Stores) ReportedEncryption(requested string) string {
	switch {
	case s == nil || s.plaintext:
		return ""
	case s.s3 == nil:
		return cmp.Or(requested, "AES256") // see Config.PretendEncryption
	}
	return requested
}

// VerifyBandwidth returns Config.VerifyBandwidth, or its default.
func (s *Stores) VerifyBandwidth() int64 { return s.verifyBandwidth }

// PITRInterval returns Config.PITRInterval, or its default. It accepts a nil receiver.
func (s *Stores) PITRInterval() time.Duration {
	if s == nil {
		return DefaultPITRInterval
	}
	return s.pitrInterval
}

// Health describes the store as this node last found it. It does no I/O.
func (s *Stores) Health() Health {
	h := s.monitor.health()
	h.URL = s.url
	return h
}

// Run probes a failing store until ctx ends, so that its health recovers even if nothing uses it
// any more. A healthy store is never polled.
func (s *Stores) Run(ctx context.Context) {
	s.monitor.run(ctx, func() error {
		const key = reserved + "/probe"
		store := timed{s.root, s.timeout}
		if err := s.shared.verify(ctx, false); err != nil {
			return err
		}
		if err := PutBytes(ctx, store, key, make([]byte, 64<<10)); err != nil {
			return err
		}
		return store.Delete(ctx, key)
	})
}

// Close stops reporting metrics. It accepts a nil receiver.
func (s *Stores) Close() error {
	if s == nil {
		return nil
	}
	return s.monitor.registration.Unregister()
}
