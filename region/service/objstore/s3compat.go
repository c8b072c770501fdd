package objstore

import (
	"context"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// unsignedHeaders are sent but not signed. Google Cloud Storage and some proxies rewrite
// Accept-Encoding, which must still be sent: otherwise net/http would decompress objects.
// The other two only count the SDK's attempts.
var unsignedHeaders = []string{"Accept-Encoding", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request"}

// portableSigner signs each attempt in a form that servers other than AWS accept too.
type portableSigner struct{ signer s3.HTTPSignerV4 }

func (s portableSigner) SignHTTP(ctx context.Context, credentials aws.Credentials, r *http.Request, payloadHash, service, region string, at time.Time, options ...func(*v4.SignerOptions)) error {
	// x-id only repeats the operation's name, and some servers refuse unknown parameters.
	if query := r.URL.Query(); query.Has("x-id") {
		query.Del("x-id")
		r.URL.RawQuery = query.Encode()
	}
	for _, name := range unsignedHeaders {
		if values, ok := r.Header[name]; ok {
			delete(r.Header, name)
			defer func() { r.Header[name] = values }()
		}
	}
	return s.signer.SignHTTP(ctx, credentials, r, payloadHash, service, region, at, options...)
}

// getAsStored is GetObject without decompression. Google Cloud Storage decompresses an object that
// has Content-Encoding: gzip, and ignores Range, unless the client accepts gzip. Only then do we
// accept it, because other servers would compress objects that are not stored that way.
func getAsStored(ctx context.Context, client *s3.Client, in *s3.GetObjectInput) (*s3.GetObjectOutput, error) {
	out, err := client.GetObject(ctx, in)
	if err != nil {
		return nil, err
	}
	raw, ok := awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response)
	if !ok || raw.Header.Get("X-Goog-Stored-Content-Encoding") != "gzip" || aws.ToString(out.ContentEncoding) == "gzip" {
		return out, nil
	}
	out.Body.Close()
	return client.GetObject(ctx, in, func(o *s3.Options) { o.HTTPClient = acceptGzip{o.HTTPClient} })
}

type acceptGzip struct{ client s3.HTTPClient }

func (c acceptGzip) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Accept-Encoding", "gzip")
	return c.client.Do(r)
}
