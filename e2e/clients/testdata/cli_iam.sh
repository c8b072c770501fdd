#!/bin/sh
# Gives a user a key with `aws iam`, and revokes it. The node is alone, so each change applies at once.
set -eu
endpoint=$1

iam() { aws iam --endpoint-url "$endpoint" --output text "$@"; }
list_tables() {
  AWS_ACCESS_KEY_ID=$id AWS_SECRET_ACCESS_KEY=$secret aws dynamodb list-tables --endpoint-url "$endpoint" --output json 2>&1 || true
}
expect() {
  case $2 in
  *"$1"*) ;;
  *) echo "got $2, want $1" && exit 1 ;;
  esac
}

expect :user/cli/reports "$(iam create-user --user-name reports --path /cli/ --tags Key=team,Value=shop --query User.Arn)"
iam attach-user-policy --user-name reports --policy-arn arn:aws:iam::aws:policy/AmazonDynamoDBReadOnlyAccess
read -r id secret <<END
$(iam create-access-key --user-name reports --query 'AccessKey.[AccessKeyId,SecretAccessKey]')
END
expect TableNames "$(list_tables)"
expect reports "$(iam list-users --page-size 1 --query 'Users[].UserName')"
expect '(DeleteConflict)' "$(iam delete-user --user-name reports 2>&1)"
iam update-access-key --user-name reports --access-key-id "$id" --status Inactive
expect '(UnrecognizedClientException)' "$(list_tables)"
