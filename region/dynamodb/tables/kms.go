package tables

import (
	"context"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// KMS serves DescribeKey for the AWS managed key of DynamoDB. Terraform calls it to tell that key from a
// customer managed one. The key is only a name: there is no key material. KMS is safe for concurrent use.
type KMS struct{ keys KMSKeys }

// NewKMS returns the KMS API of a region.
func NewKMS(keys KMSKeys) *KMS { return &KMS{keys: keys} }

// KMSFeature serves the KMS API.
func KMSFeature(env *service.Env) (service.Service, error) {
	control := service.Use[*Control](env)
	return service.Service{Operations: access.PerAccount(func(member string) access.Operations { return NewKMS(control.In(member).Keys()).Operations() })}, nil
}

// Operations returns the operations with their permissions.
func (a *KMS) Operations() access.Operations {
	return access.Operations{access.Declare(awsjson.KMSPrefix+"DescribeKey", access.Decoded(a.onKey), awsjson.Shaped(a.describeKey))}
}

// onKey authorizes an alias as its key, as AWS does.
func (a *KMS) onKey(in *describeKeyInput) ([]access.Need, error) {
	arn := a.keys.ARN("key/*")
	if in.KeyId != nil && a.keys.IsDefault(*in.KeyId) {
		arn = a.keys.Resolve(DefaultKMSAlias)
	}
	return []access.Need{{Service: awsjson.KMS.Name, ARN: arn}}, nil
}

// The field names are those on the wire.
type (
	describeKeyInput  struct{ KeyId *string }
	describeKeyOutput struct{ KeyMetadata *keyMetadata }
	keyMetadata       struct {
		AWSAccountId, Arn, KeyId, Description  string
		KeyManager, KeyState, KeyUsage, Origin string
		KeySpec, CustomerMasterKeySpec         string
		EncryptionAlgorithms                   []string
		Enabled, MultiRegion                   *bool
	}
)

func (a *KMS) describeKey(_ context.Context, in *describeKeyInput) (*describeKeyOutput, error) {
	switch {
	case in.KeyId == nil || *in.KeyId == "" || utf8.RuneCountInString(*in.KeyId) > limits.MaxKMSKeyLength:
		return nil, awsjson.Validationf("KeyId is required, and must have 1 to %d characters", limits.MaxKMSKeyLength)
	case !a.keys.IsDefault(*in.KeyId):
		return nil, awsjson.NewException("NotFoundException", "Key %.200q does not exist in %s. Roundtable has only the key %s.", *in.KeyId, a.keys.Region, DefaultKMSAlias)
	}
	const symmetric = "SYMMETRIC_DEFAULT"
	enabled, multiRegion := true, false
	return &describeKeyOutput{&keyMetadata{
		AWSAccountId: a.keys.Account, Arn: a.keys.Resolve(DefaultKMSAlias), KeyId: a.keys.ID(DefaultKMSAlias),
		Description: "Default key for DynamoDB tables",
		KeyManager:  "AWS", KeyState: "Enabled", KeyUsage: "ENCRYPT_DECRYPT", Origin: "AWS_KMS",
		KeySpec: symmetric, CustomerMasterKeySpec: symmetric, EncryptionAlgorithms: []string{symmetric},
		Enabled: &enabled, MultiRegion: &multiRegion,
	}}, nil
}
