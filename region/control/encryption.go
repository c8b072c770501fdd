package control

import (
	"context"
	"log/slog"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/constraint"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file is SSESpecification: encryption with a key of the key management service.
// Roundtable has none, but nodes may encrypt all that they store with one key: that is shown
// as the service's own key for DynamoDB. Anything else is refused, unless a Control is told
// to pretend: many templates ask for it, and in development it protects nobody.

var encryptionTypes = []string{"AES256", "KMS"}

func requireEncryption(c *constraint.Set, s *types.SSESpecification) {
	if s != nil {
		c.Enum(enumText(s.SSEType), "sSESpecification.sSEType", encryptionTypes)
		c.Length(text(s.KMSMasterKeyId), "sSESpecification.kMSMasterKeyId", 1, maxKeyID)
	}
}

// maxKeyID is how long the id or the ARN of a key may be.
const maxKeyID = limits.MaxKMSKeyLength

func (a *Control) checkEncryption(s *types.SSESpecification) error {
	switch {
	case s == nil:
		return nil
	case aws.ToBool(s.Enabled) && a.pretendKeys && s.SSEType != types.SSETypeAes256:
		return nil
	case aws.ToBool(s.Enabled) && a.encrypted && s.SSEType != types.SSETypeAes256:
		if a.keyARN(s.KMSMasterKeyId) != a.keyARN(nil) {
			return notYet("SSESpecification.KMSMasterKeyId")
		}
		return nil
	case aws.ToBool(s.Enabled):
		return notYet("SSESpecification.Enabled")
	case s.Enabled != nil && s.SSEType != "":
		return awsjson.Validationf(invalid + "SSEType can not be specified if Enabled is false")
	case s.Enabled != nil && s.KMSMasterKeyId != nil:
		return awsjson.Validationf(invalid + "KMSMasterKeyId can not be specified if Enabled is false")
	case s.SSEType != "" || s.KMSMasterKeyId != nil:
		return notYet("SSESpecification")
	}
	return nil
}

// setEncryption changes the key that a table is shown with, or takes it away.
func (a *Control) setEncryption(t *schema.Table, s *types.SSESpecification) error {
	switch {
	case aws.ToBool(s.Enabled):
		t.PretendedKey = a.keyARN(s.KMSMasterKeyId)
	case t.PretendedKey == "":
		return awsjson.Validationf(invalid + "Table is already encrypted by default")
	default:
		t.PretendedKey = ""
	}
	return nil
}

// encryptionOf describes the key that a table was to be encrypted with, nil if there is none.
func (a *Control) encryptionOf(t *schema.Table) *types.SSEDescription {
	return a.encryptionIn(a.region, t)
}

// encryptionIn is encryptionOf of a region's replica. Each region has keys of its own.
func (a *Control) encryptionIn(region string, t *schema.Table) *types.SSEDescription {
	arn := t.PretendedKey
	switch {
	case arn == "" || !a.encrypted && !a.pretendKeys:
		return nil
	case a.encrypted || ownKey(arn):
		arn = a.keyIn(region, nil) // another region may have made the table, or a node for development
	}
	return &types.SSEDescription{Status: types.SSEStatusEnabled, SSEType: types.SSETypeKms, KMSMasterKeyArn: aws.String(arn)}
}

// tellPretended says in the log that a table is not encrypted as was asked for.
func (a *Control) tellPretended(ctx context.Context, table string, s *types.SSESpecification) {
	if s != nil && aws.ToBool(s.Enabled) && !a.encrypted {
		a.log.LogAttrs(ctx, slog.LevelWarn, "SSESpecification is accepted, but the table is not encrypted: this node has no encryption key", slog.String("table", table))
	}
}

// keyARN is the ARN of a key that a request names: by its ARN, its id, its alias or,
// if it is the service's own, not at all.
func (a *Control) keyARN(named *string) string { return a.keyIn(a.region, named) }

func (a *Control) keyIn(region string, named *string) string {
	id := aws.ToString(named)
	switch {
	case strings.HasPrefix(id, "arn:"):
		return id
	case id == "":
		id = "alias/aws/dynamodb"
	case !strings.HasPrefix(id, "alias/"):
		id = "key/" + id
	}
	return "arn:aws:kms:" + region + ":" + a.account + ":" + id
}

// ownKey reports whether a key is the service's own, in whatever region.
func ownKey(arn string) bool { return strings.HasSuffix(arn, ":alias/aws/dynamodb") }

// replicaKey is the key that a new replica is shown with, empty for that of the service. All
// replicas have keys of one kind.
func (a *Control) replicaKey(t *catalog.Table, region string, named *string) (string, error) {
	key := a.keyIn(region, named)
	switch custom := !a.encrypted && t.PretendedKey != "" && !ownKey(t.PretendedKey); {
	case custom && named == nil, named != nil && t.PretendedKey == "":
		return "", keyOfEach()
	case named == nil:
		return "", nil
	case custom == ownKey(key):
		return "", awsjson.Validationf(invalid + "All replica keys must either be Customer Managed CMK or AWS Managed CMK.")
	case custom:
		return key, nil
	}
	return "", nil
}

func keyOfEach() error {
	return awsjson.Validationf(invalid + "KMSMasterKeyId must be specified for each replica.")
}
