package operations

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// sign adds all that can show who calls: the node's own key if this account can read it, and a signature for
// the node's region, whatever AWS_REGION says. The error explains what is missing.
func sign(req *http.Request, endpoint string, body []byte) error {
	if req.URL.Path == "/healthz" || strings.HasPrefix(req.URL.Path, "/readyz") {
		return nil
	}
	keys, noKeys := credentialsFor(req.Context())
	if noKeys != nil {
		noKeys = fmt.Errorf("the request was not signed: %w", noKeys)
		if !opsguard.IsLocalHost(req.URL.Hostname()) {
			return noKeys
		}
	}
	node, err := get(req.Context(), endpoint+"/healthz")
	if err != nil {
		return fmt.Errorf("the request was not signed: %w", err)
	}
	if noKeys == nil && node.region != "" { // only an operations port names its region
		noKeys = v4.NewSigner().SignHTTP(req.Context(), keys, req, fmt.Sprintf("%x", sha256.Sum256(body)), opsguard.Service, node.region, time.Now())
	}
	return errors.Join(proveLocal(req, node, body), noKeys) // last, because the signer rewrites the query
}

// proveLocal uses the key file that a node on this machine has named, if any.
func proveLocal(req *http.Request, node portInfo, body []byte) error {
	if node.keyFile == "" || !opsguard.IsLocalHost(req.URL.Hostname()) {
		return nil
	}
	key, err := opsguard.ReadLocalKey(node.keyFile, node.address)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("this account may not read the node's key %q: run the command with sudo, or use an operator's access keys", node.keyFile)
	} else if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the node's key %q does not exist here: through a tunnel or from another container, use an operator's access keys", node.keyFile)
	} else if err != nil {
		return fmt.Errorf("the node's key cannot be used: %q", err.Error())
	}
	req.URL.Host = node.address.String() // another program may listen at localhost's other address
	key.Prove(req, body)
	return nil
}

type credentialsKey struct{}

// WithCredentials makes requests with the returned context use p instead of the default keys.
func WithCredentials(ctx context.Context, p aws.CredentialsProvider) context.Context {
	return context.WithValue(ctx, credentialsKey{}, p)
}

func credentialsFor(ctx context.Context) (aws.Credentials, error) {
	if p, ok := ctx.Value(credentialsKey{}).(aws.CredentialsProvider); ok {
		return p.Retrieve(ctx)
	}
	// Credentials that AWS issues mean nothing to a node.
	c, err := awsconfig.Load(ctx, awsconfig.Options{Sources: awsconfig.StaticKeys, IgnoreAliases: true})
	if err != nil {
		return aws.Credentials{}, err
	}
	return c.Credentials.Retrieve(ctx)
}
