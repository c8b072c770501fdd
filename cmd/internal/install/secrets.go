package install

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"fmt"
)

// The users of a new deployment.
const (
	adminUser = "admin"
	appUser   = "app"
)

// credentialsLayout takes the keys of admin and of app, and a session key for roles that are added later.
const credentialsLayout = `{
  "Users": {
    "admin": {
      "AccessKeys": [{"AccessKeyId": %q, "SecretAccessKey": %q}],
      "Policies": ["administer"]
    },
    "app": {
      "AccessKeys": [{"AccessKeyId": %q, "SecretAccessKey": %q}],
      "Policies": ["use-items"]
    }
  },
  "Policies": {
    "administer": {
      "Version": "2012-10-17",
      "Statement": {
        "Effect": "Allow",
        "Action": ["dynamodb:*", "roundtable:*", "cloudwatch:*", "application-autoscaling:*", "kms:DescribeKey", "lambda:*", "kinesis:*", "s3:*", "iam:*", "organizations:*", "sts:AssumeRole"],
        "Resource": "*"
      }
    },
    "use-items": {
      "Version": "2012-10-17",
      "Statement": {
        "Effect": "Allow",
        "Action": [
          "dynamodb:GetItem", "dynamodb:BatchGetItem", "dynamodb:Query", "dynamodb:Scan", "dynamodb:SearchVectors",
          "dynamodb:PutItem", "dynamodb:UpdateItem", "dynamodb:DeleteItem", "dynamodb:BatchWriteItem", "dynamodb:ConditionCheckItem",
          "dynamodb:PartiQLSelect", "dynamodb:PartiQLInsert", "dynamodb:PartiQLUpdate", "dynamodb:PartiQLDelete",
          "dynamodb:DescribeTable"
        ],
        "Resource": "arn:aws:dynamodb:*:*:table/*"
      }
    }
  },
  "SessionKeys": [%q]
}
`

// newSecrets returns the files that all nodes of a deployment share. With one encryption key, the
// regions can restore each other's backups.
func newSecrets() files {
	keyID := func() string { return "RT" + rand.Text()[:18] }
	credentials := fmt.Appendf(nil, credentialsLayout, keyID(), randomHex(20), keyID(), randomHex(20), randomHex(32))
	return files{{credentialsFile, credentials, privateFile}, {encryptionKeyFile, []byte(randomHex(32) + "\n"), privateFile}}
}

// newGossipKey returns 32 characters, which the node uses as they are.
func newGossipKey() string { return base64.RawURLEncoding.EncodeToString(random(24)) }

func randomHex(bytes int) string { return hex.EncodeToString(random(bytes)) }

func random(bytes int) []byte {
	b := make([]byte, bytes)
	_, _ = rand.Read(b) // it never fails
	return b
}
