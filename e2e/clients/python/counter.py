"""Increments a counter and reads it back, with default settings. See counters_test.go."""
import itertools
import os
import time

import boto3

client = boto3.client("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
item = {"TableName": "counters", "Key": {"pk": {"S": "python"}}}
add = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}, "ReturnValues": "ALL_NEW"}
for operation in itertools.cycle(["add", "get"]):
    began = time.monotonic()
    try:
        if operation == "add":
            result = client.update_item(**item, **add)["Attributes"]["n"]["N"]
        else:
            result = client.get_item(**item, ConsistentRead=True)["Item"]["n"]["N"]
    except Exception as e:
        result = repr(e)
    print(operation, int((time.monotonic() - began) * 1000), result, flush=True)
    time.sleep(0.05)
