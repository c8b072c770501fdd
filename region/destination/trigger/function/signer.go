package function

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
)

// awsHost matches Lambda's public, FIPS, dual-stack and VPC endpoints, and captures the region.
var awsHost = regexp.MustCompile(`(?:^|\.)lambda(?:-fips)?\.([a-z0-9-]+)\.(?:vpce\.)?(?:amazonaws\.com|amazonaws\.com\.cn|api\.aws)$`)

// signer signs requests with the operator's AWS credentials. It loads the AWS configuration on
// first use, and again after a failure.
type signer struct {
	region string
	onAWS  bool
	v4     *v4.Signer
	loaded atomic.Pointer[aws.Config]
}

func newSigner(host, region string) *signer {
	s := &signer{region: region, v4: v4.NewSigner()}
	if m := awsHost.FindStringSubmatch(host); m != nil {
		s.onAWS, s.region = true, cmp.Or(region, m[1])
	}
	return s
}

func (s *signer) load(ctx context.Context) (*aws.Config, error) {
	if c := s.loaded.Load(); c != nil {
		return c, nil
	}
	sources := awsconfig.Configured // an emulator needs no credentials
	if s.onAWS {
		sources = awsconfig.All
	}
	c, err := awsconfig.Load(ctx, awsconfig.Options{Sources: sources, Region: s.region, DefaultRegion: "us-east-1"})
	if err != nil {
		return nil, err
	}
	s.loaded.CompareAndSwap(nil, &c)
	return s.loaded.Load(), nil
}

// sign drops the SDK's errors, which describe the operator's setup.
func (s *signer) sign(r *http.Request, payload []byte) error {
	c, err := s.load(r.Context())
	if err != nil {
		return errors.New("cannot load the node's AWS configuration: check AWS_PROFILE and the files that it refers to")
	}
	if c.Credentials == nil {
		return nil
	}
	credentials, err := c.Credentials.Retrieve(r.Context())
	if err != nil {
		return errors.New("cannot get the node's AWS credentials")
	}
	sum := sha256.Sum256(payload)
	return s.v4.SignHTTP(r.Context(), credentials, r, hex.EncodeToString(sum[:]), "lambda", c.Region, time.Now())
}
