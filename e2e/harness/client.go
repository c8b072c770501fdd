package harness

import (
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
)

// DefaultClient returns a client with the SDK's own retries and timeouts, and a dummy key unless the settings give another.
func DefaultClient(region, endpoint string, settings ...func(*dynamodb.Options)) *dynamodb.Client {
	return dynamodb.New(dynamodb.Options{
		Region: region, BaseEndpoint: aws.String(endpoint), Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	}, settings...)
}

// Paced returns a copy of a client that, in the gate, pauses before each request. It is for background load
// during a long procedure: writers that never pause would take all of the machine's CPU time.
func Paced(c *dynamodb.Client) *dynamodb.Client {
	if !testing.Short() {
		return c
	}
	return dynamodb.New(c.Options(), func(o *dynamodb.Options) { o.HTTPClient = pacedClient{o.HTTPClient} })
}

type pacedClient struct{ next dynamodb.HTTPClient }

func (c pacedClient) Do(r *http.Request) (*http.Response, error) {
	time.Sleep(50 * time.Millisecond)
	return c.next.Do(r)
}
