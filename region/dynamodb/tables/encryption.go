package tables

import (
	"context"
	"log/slog"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file implements SSESpecification, which asks for encryption with a KMS key. Roundtable has no KMS, but nodes
// can encrypt all their data with one key, which is reported as the AWS managed key for DynamoDB. Any other request
// is refused, unless the Control is configured to pretend: many templates ask for encryption, and in development it
// protects nothing.

var encryptionTypes = []string{"AES256", "KMS"}

func requireEncryption(c *validate.Set, s *types.SSESpecification) {
	if s != nil {
		c.Enum(enumText(s.SSEType), "sSESpecification.sSEType", encryptionTypes)
		c.Length(text(s.KMSMasterKeyId), "sSESpecification.kMSMasterKeyId", 1, maxKeyID)
	}
}

// maxKeyID is how long the id or the ARN of a key may be.
const maxKeyID = limits.MaxKMSKeyLength

// encryption validates, stores and describes the keys that tables are asked to use.
type encryption struct {
	region, account string
	// encrypted and pretendKeys are as in Options.
	encrypted, pretendKeys bool
	log                    *slog.Logger
}

// checkEncryption validates a specification. Like DynamoDB, it sets Enabled if only SSEType is given.
func (e *encryption) checkEncryption(s *types.SSESpecification) error {
	if s == nil {
		return nil
	}
	disabled := s.Enabled != nil && !*s.Enabled
	switch {
	case disabled && s.SSEType != "":
		return awsjson.Validationf(invalid + "SSEType can not be specified if Enabled is false")
	case disabled && s.KMSMasterKeyId != nil:
		return awsjson.Validationf(invalid + "KMSMasterKeyId can not be specified if Enabled is false")
	case s.SSEType == types.SSETypeAes256:
		return awsjson.Validationf(invalid + "SSEType AES256 is not supported")
	case s.SSEType == types.SSETypeKms:
		s.Enabled = aws.Bool(true)
	case s.Enabled == nil && s.KMSMasterKeyId != nil:
		return awsjson.Validationf(invalid + "SSEType KMS is required if KMSMasterKeyId is specified")
	}
	switch {
	case !aws.ToBool(s.Enabled), e.pretendKeys:
		return nil
	case !e.encrypted:
		return notYet("SSESpecification.Enabled")
	case s.KMSMasterKeyId != nil && !e.keysIn(e.region).IsDefault(*s.KMSMasterKeyId):
		return notYet("SSESpecification.KMSMasterKeyId")
	}
	return nil
}

// setEncryption changes or removes the key that a table reports.
func (e *encryption) setEncryption(t *schema.Table, s *types.SSESpecification) error {
	switch {
	case aws.ToBool(s.Enabled):
		t.PretendedKey = e.keyARN(s.KMSMasterKeyId)
	case t.PretendedKey == "":
		return awsjson.Validationf(invalid + "Table is already encrypted by default")
	default:
		t.PretendedKey = ""
	}
	return nil
}

// encryptionOf describes the key that was requested for a table, or returns nil if there is none.
func (e *encryption) encryptionOf(t *schema.Table) *types.SSEDescription {
	return e.encryptionIn(e.region, t)
}

// encryptionIn is encryptionOf of a region's replica. Each region has keys of its own.
func (e *encryption) encryptionIn(region string, t *schema.Table) *types.SSEDescription {
	arn, keys := t.PretendedKey, e.keysIn(region)
	switch {
	case arn == "" || !e.encrypted && !e.pretendKeys:
		return nil
	case arn == verbatim+keys.ARN(DefaultKMSAlias):
		arn = keys.ARN(DefaultKMSAlias)
	case e.encrypted || ownKey(arn):
		arn = keys.Resolve(DefaultKMSAlias) // another region or a development node may have created the table
	}
	return &types.SSEDescription{Status: types.SSEStatusEnabled, SSEType: types.SSETypeKms, KMSMasterKeyArn: aws.String(arn)}
}

// logPretended logs that a table is not encrypted as requested.
func (e *encryption) logPretended(ctx context.Context, table string, s *types.SSESpecification) {
	if s != nil && aws.ToBool(s.Enabled) && !e.encrypted {
		e.log.LogAttrs(ctx, slog.LevelWarn, "SSESpecification is accepted, but the table is not encrypted: this node has no encryption key", slog.String("table", table))
	}
}

// Keys names the KMS keys of this region.
func (a *Control) Keys() KMSKeys { return a.encryption.keysIn(a.region) }

func (e *encryption) keysIn(region string) KMSKeys {
	return KMSKeys{Region: region, Account: e.account}
}

// verbatim prefixes the stored alias ARN of the default key if the request had that very ARN. It is
// then described as it was given, because Terraform compares the two. Older nodes ignore the prefix.
const verbatim = "verbatim:"

// keyARN is keyIn for this region.
func (e *encryption) keyARN(named *string) string { return e.keyIn(e.region, named) }

// keyIn returns the stored form of the key that a request names by ARN, ID or alias, or not at all.
// The default key is stored as its alias ARN, which all releases and regions recognize.
func (e *encryption) keyIn(region string, named *string) string {
	id, keys := aws.ToString(named), e.keysIn(region)
	switch {
	case id == keys.ARN(DefaultKMSAlias):
		return verbatim + id
	case id == "" || keys.IsDefault(id):
		return keys.ARN(DefaultKMSAlias)
	case arn.Is(id):
		return id
	case strings.HasPrefix(id, "alias/"):
		return keys.Resolve(id)
	}
	return keys.ARN("key/" + id)
}

// ownKey reports whether a key is the AWS managed key of any region.
func ownKey(arn string) bool { return strings.HasSuffix(arn, ":"+DefaultKMSAlias) }

// replicaKey returns the key that a new replica reports. It is empty for the AWS managed key. All replicas must
// have the same kind of key.
func (e *encryption) replicaKey(t *catalog.Table, region string, named *string) (string, error) {
	key := e.keyIn(region, named)
	switch custom := !e.encrypted && t.PretendedKey != "" && !ownKey(t.PretendedKey); {
	case custom && named == nil, named != nil && t.PretendedKey == "":
		return "", keyOfEach()
	case named == nil:
		return "", nil
	case custom == ownKey(key):
		return "", awsjson.Validationf(invalid + "All replica keys must either be Customer Managed CMK or AWS Managed CMK.")
	case custom, strings.HasPrefix(key, verbatim):
		return key, nil
	}
	return "", nil
}

func keyOfEach() error {
	return awsjson.Validationf(invalid + "KMSMasterKeyId must be specified for each replica.")
}
