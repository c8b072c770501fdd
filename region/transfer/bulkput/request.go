package bulkput

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

// The constraints of DynamoDB's API model.
const (
	maxBucket, maxPrefix, maxKeyID = 255, 1024, 2048
	minWriteUnits                  = 1024
)

// maxToken is a limit of our own, which keeps a request small enough to be stored with its job.
const maxToken = 1024

// location is a prefix in a bucket.
type location struct {
	Bucket string `json:"bucket"`
	Prefix string `json:"prefix,omitempty"`
	Owner  string `json:"owner,omitempty"`
}

// spec is the job's Spec.
type spec struct {
	Table       string             `json:"table"`
	Input       location           `json:"input"`
	Format      format.Format      `json:"format"`
	Compression format.Compression `json:"compression"`

	Output           location `json:"output"`
	SSEAlgorithm     string   `json:"sseAlgorithm,omitempty"`
	KMSKeyID         string   `json:"kmsKeyId,omitempty"`
	ReportErrors     bool     `json:"reportErrors,omitempty"`
	ReportConditions bool     `json:"reportConditions,omitempty"`

	// MaxWriteUnits is 0 for no limit.
	MaxWriteUnits int64  `json:"maxWriteUnits,omitempty"`
	Tier          string `json:"tier"`
	ClientToken   string `json:"clientToken,omitempty"`

	// TableID keeps the job out of a later table of the same name.
	TableID string `json:"tableId,omitempty"`
	// MemoryBytes is fixed at the start, so that every node accepts the same items.
	MemoryBytes int64 `json:"memoryBytes,omitempty"`
}

func (o *operations) parse(in *dynamodb.StartBulkPutItemsInput) (*spec, error) {
	if err := checkModel(in); err != nil {
		return nil, err
	}
	table, err := o.tables.TableName(in.TableName)
	if err != nil {
		return nil, err
	}
	input, output := in.InputS3Configuration, in.OutputS3Configuration
	if (output.S3SseAlgorithm == types.S3SseAlgorithmKms) != (output.S3SseKmsKeyId != nil) {
		return nil, awsjson.Validationf("Invalid Request: S3SseKmsKeyId must be given if, and only if, S3SseAlgorithm is KMS")
	}
	return &spec{
		Table:  table,
		Input:  location{*input.S3Bucket, aws.ToString(input.S3KeyPrefix), aws.ToString(input.S3BucketOwner)},
		Format: format.Format(input.InputFormat), Compression: cmp.Or(format.Compression(input.InputCompressionType), format.None),

		Output:       location{*output.S3Bucket, aws.ToString(output.S3KeyPrefix), aws.ToString(output.S3BucketOwner)},
		SSEAlgorithm: string(output.S3SseAlgorithm), KMSKeyID: aws.ToString(output.S3SseKmsKeyId),
		ReportErrors:     slices.Contains(output.OutputType, types.OutputTypeEnumError),
		ReportConditions: slices.Contains(output.OutputType, types.OutputTypeEnumConditionCheckFailure),

		MaxWriteUnits: aws.ToInt64(in.MaxWriteRequestUnits), ClientToken: aws.ToString(in.ClientToken),
		Tier: string(cmp.Or(in.PerformanceTier, types.BulkOperationPerformanceTierStandard)),
	}, nil
}

func checkModel(in *dynamodb.StartBulkPutItemsInput) error {
	var c validate.Set
	c.Present(in.TableName != nil, "tableName")
	c.Match(tables.Text(in.ClientToken), "clientToken", validate.ClientTokenPattern)
	c.Length(tables.Text(in.ClientToken), "clientToken", 0, maxToken)
	c.AtLeast(tables.Int(in.MaxWriteRequestUnits), "maxWriteRequestUnits", minWriteUnits)
	c.Enum(tables.EnumText(in.PerformanceTier), "performanceTier", []string{"STANDARD", "ACCELERATED"})
	c.Present(in.InputS3Configuration != nil, "inputS3Configuration")
	if s := in.InputS3Configuration; s != nil {
		const at = "inputS3Configuration."
		checkLocation(&c, at, s.S3Bucket, s.S3KeyPrefix, s.S3BucketOwner)
		c.Present(s.InputFormat != "", at+"inputFormat")
		c.Enum(tables.EnumText(s.InputFormat), at+"inputFormat", []string{"DYNAMODB_JSON", "ION"})
		c.Enum(tables.EnumText(s.InputCompressionType), at+"inputCompressionType", []string{"GZIP", "ZSTD", "NONE"})
	}
	c.Present(in.OutputS3Configuration != nil, "outputS3Configuration")
	if s := in.OutputS3Configuration; s != nil {
		const at = "outputS3Configuration."
		checkLocation(&c, at, s.S3Bucket, s.S3KeyPrefix, s.S3BucketOwner)
		c.Enum(tables.EnumText(s.S3SseAlgorithm), at+"s3SseAlgorithm", []string{"AES256", "KMS"})
		c.Length(tables.Text(s.S3SseKmsKeyId), at+"s3SseKmsKeyId", 1, maxKeyID)
		c.Present(s.OutputType != nil, at+"outputType")
		c.Require(s.OutputType == nil || len(s.OutputType) > 0, at+"outputType", "'[]'", "Member must have length greater than or equal to 1")
		known := types.OutputTypeEnum("").Values()
		unknown := slices.ContainsFunc(s.OutputType, func(t types.OutputTypeEnum) bool { return !slices.Contains(known, t) })
		c.RequireUnshown(!unknown, at+"outputType", "Member must satisfy enum value set: [ERROR, CONDITION_CHECK_FAILURE]")
	}
	return c.Err()
}

func checkLocation(c *validate.Set, at string, bucket, prefix, owner *string) {
	c.Present(bucket != nil, at+"s3Bucket")
	c.Length(tables.Text(bucket), at+"s3Bucket", 0, maxBucket)
	c.Match(tables.Text(bucket), at+"s3Bucket", validate.BucketPattern)
	c.Length(tables.Text(prefix), at+"s3KeyPrefix", 0, maxPrefix)
	c.Match(tables.Text(owner), at+"s3BucketOwner", validate.BucketOwnerPattern)
}

func (o *operations) inputBucket(sp *spec) (objstore.Store, error) {
	return o.env.Stores.Bucket(sp.Input.Bucket, sp.Input.Prefix, objstore.BucketOptions{Owner: sp.Input.Owner})
}

func (o *operations) outputBucket(sp *spec) (objstore.Store, error) {
	return o.env.Stores.Bucket(sp.Output.Bucket, sp.Output.Prefix, objstore.BucketOptions{Owner: sp.Output.Owner, SSEAlgorithm: sp.SSEAlgorithm, KMSKeyID: sp.KMSKeyID})
}

// checkBuckets refuses locations that the account or the node may not use. It does no I/O.
func (o *operations) checkBuckets(sp *spec) error {
	if err := cmp.Or(
		ingest.RequireGrant(o.env.Accounts, o.jobs.Member, sp.Input.Bucket, sp.Input.Prefix),
		ingest.RequireGrant(o.env.Accounts, o.jobs.Member, sp.Output.Bucket, outputRoot(sp.Output.Prefix)),
	); err != nil {
		return err
	}
	if _, err := o.inputBucket(sp); err != nil {
		return err
	}
	if _, err := o.outputBucket(sp); err != nil {
		return err
	}
	longest := reportKey(o.outputDir(sp, o.env.NewID()), job.MaxTasks, conditionReport, 1<<40)
	if err := objstore.CheckKey(longest); err != nil {
		return fmt.Errorf("the reports cannot be written under the output's S3KeyPrefix: %w", err)
	}
	return nil
}
