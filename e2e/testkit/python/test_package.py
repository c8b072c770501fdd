"""Tests the installed wheel. The Go tests in the folder above cover the life of the process."""

import time
from datetime import timedelta
from importlib import resources
from pathlib import Path

import pytest
from roundtabletest import Roundtable, RoundtableError, start

US, EU = "us-east-1", "eu-west-1"
KEY = {"id": "1"}
endpoints_seen: set[str] = set()


def create_global_table(roundtable: Roundtable) -> None:
    client = roundtable.client(US)
    client.create_table(
        TableName="Carts",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    client.update_table(TableName="Carts", ReplicaUpdates=[{"Create": {"RegionName": EU}}])
    roundtable.converge()


def test_is_typed() -> None:
    assert (resources.files("roundtabletest") / "py.typed").is_file()


# With more cases than workers, at least one worker runs two.
@pytest.mark.parametrize("case", range(3))
def test_fixture_is_shared_and_reset(roundtable: Roundtable, case: int) -> None:
    endpoints_seen.add(roundtable.endpoint())
    assert len(endpoints_seen) == 1
    assert roundtable.regions == (EU, US)
    assert [roundtable.client(region).list_tables()["TableNames"] for region in (US, EU)] == [[], []]
    create_global_table(roundtable)
    roundtable.cut(EU)


@pytest.mark.roundtable("ap-south-1")
@pytest.mark.parametrize("case", range(3))
def test_marker_and_restart(roundtable: Roundtable, case: int) -> None:
    assert roundtable.regions == ("ap-south-1",)
    assert roundtable.client("ap-south-1").list_tables()["TableNames"] == []
    roundtable.stop()


def test_converge_times_out_while_cut(roundtable: Roundtable) -> None:
    create_global_table(roundtable)
    roundtable.cut(EU)
    roundtable.resource(US).Table("Carts").put_item(Item=KEY)
    with pytest.raises(RoundtableError) as failure:
        roundtable.converge(timeout=0.2)
    assert failure.value.status == 504
    roundtable.heal(US, EU)
    roundtable.converge()
    assert roundtable.resource(EU).Table("Carts").get_item(Key=KEY)["Item"] == KEY


def test_delay(roundtable: Roundtable) -> None:
    create_global_table(roundtable)
    table = roundtable.resource(US).Table("Carts")
    roundtable.delay(US, EU, timedelta(milliseconds=300))
    began = time.monotonic()
    table.put_item(Item=KEY)
    roundtable.converge()
    assert time.monotonic() - began >= 0.3


def test_advance_time_expires_items(roundtable: Roundtable) -> None:
    create_global_table(roundtable)
    roundtable.client(US).update_time_to_live(
        TableName="Carts", TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"}
    )
    table = roundtable.resource(US).Table("Carts")
    table.put_item(Item={"id": "1", "expires": int(time.time()) + 24 * 3600})
    assert "Item" in table.get_item(Key=KEY)
    roundtable.advance_time(timedelta(hours=25))
    assert "Item" not in table.get_item(Key=KEY)


def test_now(roundtable: Roundtable) -> None:
    before = time.time()
    roundtable.advance_time(3600)
    assert before <= roundtable.now().timestamp() - 3600 <= time.time()


def test_unknown_region(roundtable: Roundtable) -> None:
    with pytest.raises(RoundtableError, match="mars-1.*the regions are eu-west-1, us-east-1"):
        roundtable.client("mars-1")
    with pytest.raises(RoundtableError, match="^cut: [^{].*mars-1"):
        roundtable.cut(US, "mars-1")


def test_context_manager_ignores_settings_in_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ROUNDTABLE_LOG_LEVEL", "invalid")
    with start() as roundtable:
        assert roundtable.regions == (US, EU)
        assert len({roundtable.endpoint(), roundtable.endpoint(US), roundtable.endpoint(EU)}) == 3
    assert not roundtable.running
    roundtable.stop()
    with pytest.raises(RoundtableError, match="is not running"):
        roundtable.reset()


def test_bad_flag_reports_standard_error() -> None:
    with pytest.raises(RoundtableError, match="(?s)exited with status.*unknown flag: --no-such-flag"):
        start(US, args=["--no-such-flag"])


@pytest.mark.parametrize(
    ("script", "timeout", "message"),
    [
        (None, 60, "cannot run .*No such file"),
        ("exec cat", 0.1, "was not ready after 0.1 s"),
        ("echo hello; exec cat", 60, "printed 'hello' instead of its endpoints"),
    ],
)
def test_wrong_binary(
    script: str | None, timeout: float, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    binary = tmp_path / "binary"
    if script:
        binary.write_text(f"#!/bin/sh\n{script}\n")
        binary.chmod(0o755)
    monkeypatch.setenv("ROUNDTABLE_BINARY", str(binary))
    with pytest.raises(RoundtableError, match=message):
        start(timeout=timeout)


def test_load(tmp_path: Path) -> None:
    template = tmp_path / "template.yaml"
    template.write_text("Resources: {Carts: {Type: AWS::Serverless::SimpleTable}}")
    with start(US, load=template) as roundtable:
        assert roundtable.client(US).list_tables()["TableNames"] == ["Carts"]
