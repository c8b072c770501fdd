package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/region/auth/awsconfig"
)

// s3Client loads the AWS configuration on first use, and again after a failure.
type s3Client struct {
	config Config
	loaded atomic.Pointer[s3.Client]
}

func (c *s3Client) get(ctx context.Context) (*s3.Client, error) {
	if client := c.loaded.Load(); client != nil {
		return client, nil
	}
	shared, err := awsconfig.Load(ctx, awsconfig.Options{Sources: awsconfig.All, Region: c.config.Region, DefaultRegion: "us-east-1", UseDefaultsMode: true})
	if err != nil {
		return nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	c.loaded.CompareAndSwap(nil, s3.NewFromConfig(shared, func(o *s3.Options) {
		o.BaseEndpoint = cmp.Or(optional(c.config.Endpoint), o.BaseEndpoint)
		o.UsePathStyle = c.config.PathStyle
		o.HTTPSignerV4 = portableSigner{o.HTTPSignerV4}
		// Not every server understands the SDK's trailing checksums. Put sends Content-MD5 instead.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	}))
	return c.loaded.Load(), nil
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

type s3Bucket struct {
	client  *s3Client
	name    string
	options BucketOptions
}

func (b s3Bucket) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	client, err := b.client.get(ctx)
	if err != nil {
		return err
	}
	in := &s3.PutObjectInput{Bucket: &b.name, Key: &key, Body: body, ExpectedBucketOwner: optional(b.options.Owner)}
	if in.ContentMD5, err = contentMD5(body); err != nil {
		return err
	}
	in.ServerSideEncryption = types.ServerSideEncryption(b.options.SSEAlgorithm)
	if b.options.SSEAlgorithm == "KMS" || b.options.KMSKeyID != "" {
		in.ServerSideEncryption, in.SSEKMSKeyId = types.ServerSideEncryptionAwsKms, optional(b.options.KMSKeyID)
	}
	out, err := client.PutObject(ctx, in)
	if err == nil && !strings.HasPrefix(string(out.ServerSideEncryption), string(in.ServerSideEncryption)) { // aws:kms:dsse is aws:kms too
		// Some servers ignore the header, and have now stored plaintext, or used a key of their own.
		return errors.Join(fmt.Errorf("%w: the server did not confirm the encryption of s3://%s/%s: enable server-side encryption there, or omit S3SseAlgorithm",
			ErrInvalid, b.name, key), b.Delete(ctx, key))
	}
	return b.translate(key, err)
}

func contentMD5(body io.ReadSeeker) (*string, error) {
	if _, err := rewind(body); err != nil {
		return nil, err
	}
	sum := md5.New()
	if _, err := io.Copy(sum, body); err != nil {
		return nil, err
	}
	_, err := rewind(body)
	return new(base64.StdEncoding.EncodeToString(sum.Sum(nil))), err
}

func (b s3Bucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	client, err := b.client.get(ctx)
	if err != nil {
		return nil, err
	}
	in := &s3.GetObjectInput{Bucket: &b.name, Key: &key, ExpectedBucketOwner: optional(b.options.Owner)}
	if offset > 0 || length >= 0 {
		in.Range = new(fmt.Sprintf("bytes=%d-", offset))
		if length >= 0 { // HTTP has no empty range
			*in.Range += strconv.FormatInt(offset+max(length, 1)-1, 10)
		}
	}
	in.IfMatch = optional(requiredVersion(ctx))
	out, err := getAsStored(ctx, client, in)
	switch code := errorCode(err); {
	case code == "InvalidRange" && in.IfMatch != nil: // must not pass for the end of the object
		return nil, b.translate(key, errRange)
	case code == "InvalidRange":
		return http.NoBody, nil
	case code == "PreconditionFailed" && in.IfMatch != nil:
		return nil, b.translate(key, ErrReplaced)
	case err != nil:
		return nil, b.translate(key, err)
	}
	tag := aws.ToString(out.ETag)
	if strings.HasPrefix(tag, "W/") { // a weak ETag does not promise the same bytes
		tag = ""
	}
	err = matchVersion(ctx, "s3://"+b.name+"/"+key, tag) // a server may ignore If-Match
	switch {
	case err != nil:
	case length == 0 || out.ContentLength != nil && *out.ContentLength == 0 && in.IfMatch == nil:
		return http.NoBody, out.Body.Close()
	case in.Range != nil && !strings.HasPrefix(aws.ToString(out.ContentRange), fmt.Sprintf("bytes %d-", offset)):
		err = b.translate(key, errRange)
	default:
		return out.Body, nil
	}
	out.Body.Close()
	return nil, err
}

func (b s3Bucket) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	page, err := b.list(ctx, prefix, after, limit)
	parent, _ := path.Split(prefix)
	if err != nil || len(page) == limit || parent == prefix {
		return page, err
	}
	// If the prefix "a" names a directory, SeaweedFS lists "a/1" but omits "a.csv". Continuing in
	// the parent finds the rest. A policy may forbid that listing.
	if after = max(after, prefix); len(page) > 0 {
		after = page[len(page)-1].Key
	}
	rest, err := b.list(ctx, parent, after, limit-len(page))
	if err != nil && !errors.Is(err, ErrDenied) {
		return nil, err
	}
	for _, o := range rest {
		if strings.HasPrefix(o.Key, prefix) {
			page = append(page, o)
		}
	}
	return page, nil
}

func (b s3Bucket) list(ctx context.Context, prefix, after string, limit int) (page []Object, err error) {
	client, err := b.client.get(ctx)
	if err != nil {
		return nil, err
	}
	in := &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: &prefix, StartAfter: optional(after), ExpectedBucketOwner: optional(b.options.Owner)}
	for len(page) < limit {
		in.MaxKeys = new(int32(min(limit-len(page), pageSize)))
		out, err := client.ListObjectsV2(ctx, in)
		if err != nil {
			return nil, b.translate(prefix, err)
		}
		for _, o := range out.Contents {
			if key := aws.ToString(o.Key); !strings.HasSuffix(key, "/") { // consoles create these as folders
				page = append(page, Object{key, aws.ToInt64(o.Size), aws.ToTime(o.LastModified)})
			}
		}
		if !aws.ToBool(out.IsTruncated) {
			break
		}
		if aws.ToString(out.NextContinuationToken) == "" {
			return nil, fmt.Errorf("s3://%s/%s: the server truncated a listing without a continuation token", b.name, prefix)
		}
		in.ContinuationToken, in.StartAfter = out.NextContinuationToken, nil
	}
	return page, nil
}

func (b s3Bucket) Delete(ctx context.Context, key string) error {
	client, err := b.client.get(ctx)
	if err != nil {
		return err
	}
	_, err = client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: &key, ExpectedBucketOwner: optional(b.options.Owner)})
	if errorCode(err) == "NoSuchKey" {
		return nil
	}
	return b.translate(key, err)
}

func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

// translate classifies by error code, not HTTP status: a proxy's 404 does not mean that an object
// is lost, and the 403 of an expired key or a skewed clock is temporary.
func (b s3Bucket) translate(key string, err error) error {
	if err == nil {
		return nil
	}
	at := "s3://" + b.name + "/" + key
	switch errorCode(err) {
	case "NoSuchKey":
		return fmt.Errorf("%w: %s", ErrNotFound, at)
	case "NoSuchBucket":
		return fmt.Errorf("%w: %s", ErrNoBucket, b.name)
	case "AccessDenied", "AllAccessDisabled":
		return fmt.Errorf("%w: %s: %w", ErrDenied, at, err)
	case "InvalidArgument", "InvalidRequest", "InvalidBucketName", "InvalidObjectState", "KeyTooLongError", "EntityTooLarge",
		"NotImplemented", "PermanentRedirect", "AuthorizationHeaderMalformed", "KMS.NotFoundException", "KMS.DisabledException":
		return fmt.Errorf("%w: %s: %w", ErrInvalid, at, err)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // not the end of an object
		return fmt.Errorf("%s: %v", at, err)
	}
	return fmt.Errorf("%s: %w", at, err)
}
