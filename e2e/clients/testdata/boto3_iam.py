"""Manages a user, a policy and a role with boto3. The node is alone, so each change applies at once."""

import json
import sys

import boto3
from botocore.exceptions import ClientError

endpoint = sys.argv[1]
iam = boto3.resource("iam", endpoint_url=endpoint)
client = iam.meta.client


def allow(action, **fields):
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **fields}]}


def connect(service, key_id, secret, token=None):
    return boto3.client(
        service, endpoint_url=endpoint, aws_access_key_id=key_id, aws_secret_access_key=secret, aws_session_token=token
    )


def fails(code, call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"{call} succeeded, want {code}")


user = iam.create_user(UserName="orders", Path="/boto3/", Tags=[{"Key": "team", "Value": "a + b"}])
client.get_waiter("user_exists").wait(UserName="orders")
assert iam.User("orders").tags == [{"Key": "team", "Value": "a + b"}]
assert {"admin", "orders"} <= {u.name for u in iam.users.page_size(1)}
fails("EntityAlreadyExists", iam.create_user, UserName="ORDERS")
fails("UnmodifiableEntity", client.create_access_key, UserName="admin")

key = user.create_access_key_pair()
tables = connect("dynamodb", key.id, key.secret)
fails("AccessDeniedException", tables.list_tables)
document = allow("dynamodb:ListTables", Resource="*")
policy = iam.create_policy(PolicyName="list", PolicyDocument=json.dumps(document))
assert policy.default_version.document == document
user.attach_policy(PolicyArn=policy.arn)
tables.list_tables()
fails("AccessDenied", connect("iam", key.id, key.secret).list_users)

trust = allow("sts:AssumeRole", Principal={"AWS": user.arn})
role = iam.create_role(RoleName="support", AssumeRolePolicyDocument=json.dumps(trust))
assert role.assume_role_policy_document == trust
role.Policy("list").put(PolicyDocument=json.dumps(document))
issued = connect("sts", key.id, key.secret).assume_role(RoleArn=role.arn, RoleSessionName="test")["Credentials"]
session = connect("dynamodb", issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])
session.list_tables()

key.deactivate()
fails("UnrecognizedClientException", tables.list_tables)
key.activate()
tables.list_tables()
fails("UnrecognizedClientException", session.list_tables)

fails("DeleteConflict", user.delete)
key.delete()
user.detach_policy(PolicyArn=policy.arn)
user.delete()
fails("UnrecognizedClientException", tables.list_tables)
fails("NoSuchEntity", client.get_user, UserName="orders")
