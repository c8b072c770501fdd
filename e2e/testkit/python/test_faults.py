import pytest
from roundtabletest import Roundtable, RoundtableError


def test_retry_counts_twice(roundtable: Roundtable) -> None:
    table = roundtable.resource("us-east-1").create_table(
        TableName="Visits",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    roundtable.inject_fault("error-after-write", operation="UpdateItem", table="Visits")
    table.update_item(Key={"id": "1"}, UpdateExpression="ADD n :one", ExpressionAttributeValues={":one": 1})
    roundtable.inject_fault("throttle", count=100)
    roundtable.clear_faults()
    roundtable.inject_fault("delay", delay=0.001)
    assert table.get_item(Key={"id": "1"})["Item"]["n"] == 2
    with pytest.raises(RoundtableError, match="cannot have"):
        roundtable.inject_fault("reorder", operation="Query")
