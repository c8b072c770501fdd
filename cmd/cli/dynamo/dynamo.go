// Package dynamo calls DynamoDB operations by name, with requests and responses in wire-format JSON, for programs
// that get their requests as text. It knows no specific operation.
package dynamo

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Endpoint is where requests go. It is safe for concurrent use.
type Endpoint struct {
	URL, Region string
	Credentials aws.Credentials
	Client      *http.Client
}

// Call calls an operation by its X-Amz-Target, and returns the status and the body.
func (e *Endpoint) Call(ctx context.Context, target, body string) (int, []byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.URL, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("X-Amz-Target", target)
	service := awsjson.ServiceOf(target)
	r.Header.Set("Content-Type", service.ContentType)
	sum := sha256.Sum256([]byte(body))
	if err := v4.NewSigner().SignHTTP(ctx, e.Credentials, r, hex.EncodeToString(sum[:]), service.SigningName, e.Region, time.Now()); err != nil {
		return 0, nil, err
	}
	response, err := e.Client.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	return response.StatusCode, got, err
}
