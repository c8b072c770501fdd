apiVersion: v2
name: roundtable
description: A region of Roundtable, a multi-region, DynamoDB-compatible database
type: application
version: 1.1.0
appVersion: "1.1.0"
# The preStop sleep and the ValidatingAdmissionPolicy need this version.
kubeVersion: ">=1.30.0-0"
keywords: [database, dynamodb, multi-region]
sources: [https://github.com/roundtabledb/roundtable]
