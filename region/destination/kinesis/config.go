package kinesis

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
)

// Config locates the Kinesis service. The zero value is none.
type Config struct {
	// Endpoint is the only address that receives records.
	Endpoint string
	// Region is the region for which requests are signed. The default is the node's own.
	Region string
	// Streams lists the names of the streams that may be used, with * as a wildcard. Empty allows all.
	Streams []string
	// InstanceRole lets the AWS SDK ask the EC2 instance metadata service for credentials.
	InstanceRole bool
	// Unordered is recorded with each destination that this node is asked to enable. The changes of an
	// item then share requests, as in DynamoDB, so the distance to Kinesis does not limit their rate.
	Unordered bool
	// Client is used in place of Endpoint.
	Client Client
}

var (
	streamPattern = regexp.MustCompile(`^[a-zA-Z0-9_.*-]{1,128}$`)
	streamARN     = regexp.MustCompile(`^arn:aws[a-z-]*:kinesis:[^:]+:[0-9]{12}:stream/([a-zA-Z0-9_.-]{1,128})$`)
)

func (c *Config) configured() bool { return c.Endpoint != "" || c.Client != nil }

// Check returns the error with which the service would fail to start.
func (c *Config) Check() error {
	if c.Endpoint != "" {
		// The error does not repeat the URL, which may contain a password.
		u, err := url.Parse(c.Endpoint)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			return errors.New("--kinesis-endpoint must be an http or https URL without user, query or fragment")
		}
	}
	if !c.configured() && (c.Region != "" || len(c.Streams) > 0 || c.InstanceRole || c.Unordered) {
		return errors.New("--kinesis-region, --kinesis-streams, --kinesis-instance-role and --kinesis-unordered require --kinesis-endpoint")
	}
	for _, pattern := range c.Streams {
		if !streamPattern.MatchString(pattern) {
			return fmt.Errorf("--kinesis-streams: %q is not a stream name or a pattern such as orders-*", pattern)
		}
	}
	return nil
}

// permit returns an error unless this node may send to a stream.
func (c *Config) permit(stream string) error {
	matches := func(pattern string) bool {
		ok, _ := path.Match(pattern, stream) // validate has checked the pattern
		return ok
	}
	switch {
	case !c.configured():
		return ErrNotConfigured
	case len(c.Streams) > 0 && !slices.ContainsFunc(c.Streams, matches):
		return ErrStreamNotAllowed
	}
	return nil
}

// streamName returns the name in the ARN of a stream, or "" for any other text.
func streamName(arn string) string {
	if match := streamARN.FindStringSubmatch(arn); match != nil {
		return match[1]
	}
	return ""
}
