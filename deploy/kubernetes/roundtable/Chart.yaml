apiVersion: v2
name: roundtable
description: A region of Roundtable, a multi-region, DynamoDB-compatible database
type: application
version: 0.2.0
# From this version on a pod can sleep before it is stopped.
kubeVersion: ">=1.30.0-0"
keywords: [database, dynamodb, multi-region]
sources: [https://github.com/roundtabledb/roundtable]
