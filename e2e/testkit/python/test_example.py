from roundtabletest import Roundtable


def test_last_writer_wins(roundtable: Roundtable) -> None:
    us = roundtable.resource("us-east-1").create_table(
        TableName="Carts",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    us.update(ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
    roundtable.converge()
    eu = roundtable.resource("eu-west-1").Table("Carts")

    roundtable.cut("us-east-1", "eu-west-1")
    eu.put_item(Item={"id": "1", "fruit": "apple"})
    roundtable.advance_time(1)
    us.put_item(Item={"id": "1", "fruit": "pear"})
    assert eu.get_item(Key={"id": "1"})["Item"]["fruit"] == "apple"

    roundtable.heal()
    roundtable.converge()
    assert eu.get_item(Key={"id": "1"})["Item"]["fruit"] == "pear"
