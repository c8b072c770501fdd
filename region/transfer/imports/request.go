package imports

import (
	"cmp"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The constraints of DynamoDB's API model.
const (
	maxBucket, maxPrefix      = 255, 1024
	maxHeaders, maxHeaderName = 255, 65536

	delimiterPattern = `[,;:|\t ]`
	headerPattern    = `[\x20-\x21\x23-\x2B\x2D-\x7E]*`
)

// Limits of our own, which keep a request small enough to be stored with its job.
const (
	maxToken       = 1024
	maxHeaderBytes = 64 << 10
)

var (
	inputFormats     = []string{"ION", "CSV", "DYNAMODB_JSON"}
	compressionTypes = []string{"ZSTD", "GZIP", "NONE"}
)

func (s *Service) parse(in *dynamodb.ImportTableInput) (Request, error) {
	if err := check(in); err != nil {
		return Request{}, err
	}
	source := in.S3BucketSource
	r := Request{
		Source:      Source{Bucket: *source.S3Bucket, Prefix: aws.ToString(source.S3KeyPrefix), Owner: aws.ToString(source.S3BucketOwner)},
		Format:      format.Format(in.InputFormat),
		Compression: cmp.Or(format.Compression(in.InputCompressionType), format.None),
		ClientToken: aws.ToString(in.ClientToken),
		Parameters:  awsjson.AppendShape(nil, in.TableCreationParameters),
	}
	if csv := csvOptions(in); csv != nil {
		if r.Format != format.CSV {
			return r, awsjson.Validationf("Invalid Request: Unsupported InputFormatOptions for the given input format: %s.", r.Format)
		}
		r.Delimiter, r.Header = aws.ToString(csv.Delimiter), csv.HeaderList
	}
	table, err := s.define(in.TableCreationParameters)
	if err != nil {
		return r, err
	}
	r.Table = *table
	return r, checkHeader(r)
}

func csvOptions(in *dynamodb.ImportTableInput) *types.CsvOptions {
	if in.InputFormatOptions == nil {
		return nil
	}
	return in.InputFormatOptions.Csv
}

func (s *Service) define(p *types.TableCreationParameters) (*schema.Table, error) {
	return s.tables.Define(&tables.CreateTableInput{CreateTableInput: dynamodb.CreateTableInput{
		TableName: p.TableName, KeySchema: p.KeySchema, AttributeDefinitions: p.AttributeDefinitions,
		BillingMode: p.BillingMode, ProvisionedThroughput: p.ProvisionedThroughput, OnDemandThroughput: p.OnDemandThroughput,
		GlobalSecondaryIndexes: p.GlobalSecondaryIndexes, VectorIndexes: p.VectorIndexes, SSESpecification: p.SSESpecification,
	}})
}

// checkHeader refuses a HeaderList with which no row could be imported.
func checkHeader(r Request) error {
	size := 0
	for _, name := range r.Header {
		size += len(name)
	}
	if size > maxHeaderBytes {
		return awsjson.Validationf("Invalid Request: HeaderList has %d bytes, and the limit is %d", size, maxHeaderBytes)
	}
	if err := r.ReadOptions().CheckHeader(); err != nil {
		return awsjson.Validationf("Invalid Request: HeaderList is not valid: %v", err)
	}
	return nil
}

func check(in *dynamodb.ImportTableInput) error {
	var c validate.Set
	c.Match(tables.Text(in.ClientToken), "clientToken", validate.ClientTokenPattern)
	c.Length(tables.Text(in.ClientToken), "clientToken", 0, maxToken)
	c.Present(in.InputFormat != "", "inputFormat")
	c.Enum(tables.EnumText(in.InputFormat), "inputFormat", inputFormats)
	c.Enum(tables.EnumText(in.InputCompressionType), "inputCompressionType", compressionTypes)
	c.Present(in.S3BucketSource != nil, "s3BucketSource")
	if s := in.S3BucketSource; s != nil {
		c.Present(s.S3Bucket != nil, "s3BucketSource.s3Bucket")
		c.Length(tables.Text(s.S3Bucket), "s3BucketSource.s3Bucket", 0, maxBucket)
		c.Match(tables.Text(s.S3Bucket), "s3BucketSource.s3Bucket", validate.BucketPattern)
		c.Match(tables.Text(s.S3BucketOwner), "s3BucketSource.s3BucketOwner", validate.BucketOwnerPattern)
		c.Length(tables.Text(s.S3KeyPrefix), "s3BucketSource.s3KeyPrefix", 0, maxPrefix)
	}
	if csv := csvOptions(in); csv != nil {
		requireCSV(&c, csv)
	}
	c.Present(in.TableCreationParameters != nil, "tableCreationParameters")
	if p := in.TableCreationParameters; p != nil {
		c.Present(p.TableName != nil, "tableCreationParameters.tableName")
		c.Name(tables.Text(p.TableName), "tableCreationParameters.tableName")
		c.Present(p.KeySchema != nil, "tableCreationParameters.keySchema")
		c.Present(p.AttributeDefinitions != nil, "tableCreationParameters.attributeDefinitions")
	}
	return c.Err()
}

func requireCSV(c *validate.Set, csv *types.CsvOptions) {
	const at = "inputFormatOptions.csv."
	c.Match(tables.Text(csv.Delimiter), at+"delimiter", delimiterPattern)
	if csv.HeaderList == nil {
		return
	}
	c.Require(len(csv.HeaderList) > 0, at+"headerList", "'[]'", "Member must have length greater than or equal to 1")
	c.RequireUnshown(len(csv.HeaderList) <= maxHeaders, at+"headerList", fmt.Sprintf("Member must have length less than or equal to %d", maxHeaders))
	for i, name := range csv.HeaderList[:min(len(csv.HeaderList), maxHeaders)] {
		member := fmt.Sprintf("%sheaderList.%d.member", at, i+1)
		c.Length(tables.Text(&name), member, 1, maxHeaderName)
		c.Match(tables.Text(&name), member, headerPattern)
	}
}
