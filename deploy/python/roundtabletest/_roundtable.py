"""Starts `roundtable dev` and calls its control routes."""

from __future__ import annotations

import contextlib
import http.client
import json
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from functools import cached_property
from pathlib import PurePath
from typing import TYPE_CHECKING, Literal, TypedDict
from urllib.parse import urlsplit

from ._process import Process, RoundtableError

# boto3 is imported on first use, because pytest loads this package in every run.
if TYPE_CHECKING:
    from boto3.session import Session
    from botocore.config import Config
    from types_boto3_dynamodb import DynamoDBClient, DynamoDBServiceResource

DEFAULT_REGIONS = ("us-east-1", "eu-west-1")

FaultKind = Literal[
    "short-page",
    "empty-page",
    "unprocessed",
    "reorder",
    "stale-read",
    "throttle",
    "conflict",
    "delay",
    "error-after-write",
    "late-expiry",
]

_ACCESS_KEY = "test"
_REQUEST_SECONDS = 120


class ClientConfig(TypedDict):
    """Keyword arguments for `boto3.client` and `boto3.resource`."""

    endpoint_url: str
    region_name: str
    aws_access_key_id: str
    aws_secret_access_key: str
    config: Config


def start(
    *regions: str,
    args: Sequence[str] = (),
    load: str | PurePath | Sequence[str | PurePath] = (),
    timeout: float | timedelta = 60,
) -> Roundtable:
    """Starts linked regions with their data in memory, and waits until they are ready.

    `args` are further flags of `roundtable dev`. The binary is the one that ROUNDTABLE_BINARY names, or
    else the packaged one, or else `roundtable` on PATH or in Go's bin folder.
    `load` names templates, models, seed files or folders, whose tables and items the regions have at the
    start and after each reset.
    Use the result in a `with` statement, or call its `stop`.
    """
    args = [*(f"--load={path}" for path in ([load] if isinstance(load, (str, PurePath)) else load)), *args]
    process = Process(["dev", "--regions", ",".join(regions or DEFAULT_REGIONS), "--exit-on-stdin-close", *args])
    try:
        line = process.first_line(_seconds(timeout))
        try:
            ready = json.loads(line)
            return Roundtable(process, ready["endpoint"], {r["name"]: r["endpoint"] for r in ready["regions"]})
        except (ValueError, KeyError, TypeError) as error:
            raise process.error(f"printed {line!r} instead of its endpoints") from error
    except BaseException:
        with contextlib.suppress(RoundtableError):  # the first error says more
            process.stop()
        raise


class Roundtable:
    """Running regions, as returned by `start`. Durations are seconds or timedeltas."""

    def __init__(self, process: Process, endpoint: str, endpoints: dict[str, str]) -> None:
        self._process = process
        self._endpoint = endpoint
        self._endpoints = endpoints

    def __enter__(self) -> Roundtable:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def regions(self) -> tuple[str, ...]:
        """The names of the regions."""
        return tuple(self._endpoints)

    @property
    def running(self) -> bool:
        """Whether the process is still running."""
        return self._process.running

    def endpoint(self, region: str | None = None) -> str:
        """The URL of a region, or else the URL that routes each request to the region it is signed for."""
        if region is None:
            return self._endpoint
        if region not in self._endpoints:
            raise RoundtableError(f"unknown region {region!r}: the regions are {', '.join(self.regions)}")
        return self._endpoints[region]

    def config(self, region: str) -> ClientConfig:
        """Arguments for any client of a region: `boto3.client("dynamodbstreams", **config)`."""
        from botocore.config import Config

        return {
            "endpoint_url": self.endpoint(region),
            "region_name": region,
            "aws_access_key_id": _ACCESS_KEY,
            "aws_secret_access_key": "test",
            "config": Config(proxies={}),  # the default would send loopback requests to HTTP_PROXY
        }

    def client(self, region: str) -> DynamoDBClient:
        """A new DynamoDB client for a region."""
        return self._session.client("dynamodb", **self.config(region))

    def resource(self, region: str) -> DynamoDBServiceResource:
        """A new DynamoDB service resource for a region."""
        return self._session.resource("dynamodb", **self.config(region))

    def cut(self, region: str, other: str | None = None) -> None:
        """Cuts the link between two regions, or all links of one."""
        self._post("cut", {"regions": [region] if other is None else [region, other]})

    def heal(self, *regions: str) -> None:
        """Removes cuts and delays: between two regions, of one region, or everywhere."""
        self._post("heal", {"regions": regions})

    def delay(self, region: str, other: str, delay: float | timedelta) -> None:
        """Delays the link between two regions. Zero removes the delay."""
        self._post("delay", {"regions": [region, other], "delay": _duration(delay)})

    def converge(self, timeout: float | timedelta = 30) -> None:
        """Waits until every region has all writes, or raises RoundtableError after `timeout`."""
        self._post("converge", {"timeout": _duration(timeout)}, extra_seconds=max(0, _seconds(timeout)))

    def advance_time(self, by: float | timedelta) -> None:
        """Moves the clocks of all regions forward, and waits until expired items are deleted."""
        self._post("advance-time", {"by": _duration(by)})

    def inject_fault(
        self,
        kind: FaultKind,
        *,
        operation: str | None = None,
        table: str | None = None,
        count: int | None = None,
        delay: float | timedelta = 0,
    ) -> None:
        """Gives a fault to the next request that can have it, or to the next `count`, in any region.

        `operation`, such as "PutItem", and `table` restrict it. `delay` is the duration of a "delay".
        """
        body = {"kind": kind, "operation": operation, "table": table, "count": count, "delay": _duration(delay)}
        self._post("inject-fault", {**body, "anyAccessKey": True})  # the application may have its own credentials

    def clear_faults(self) -> None:
        """Removes the faults that `inject_fault` has asked for and that are left. `reset` does that too."""
        self._post("clear-faults", {})

    def now(self) -> datetime:
        """The time of the regions, from which to compute TTL values."""
        text = json.loads(self._request("now", "GET", f"/dev?accessKeyId={_ACCESS_KEY}"))["time"]
        # Before Python 3.11, fromisoformat accepts neither "Z" nor nanoseconds.
        seconds, _, fraction = text.removesuffix("Z").partition(".")
        return datetime.fromisoformat(f"{seconds}.{fraction:0<6.6}").replace(tzinfo=timezone.utc)

    def reset(self) -> None:
        """Deletes all data, heals all links and resets the time. The endpoints stay the same."""
        self._post("reset", {})

    def logs(self) -> str:
        """The last 64 KiB of the process's standard error."""
        return self._process.logs()

    def stop(self) -> None:
        """Stops the process and waits for it. Further calls do nothing."""
        self._process.stop()

    @cached_property
    def _session(self) -> Session:
        from boto3.session import Session

        return Session()

    def _post(self, action: str, body: dict[str, object], extra_seconds: float = 0) -> None:
        self._request(action, "POST", f"/dev/{action}", json.dumps({**body, "accessKeyId": _ACCESS_KEY}), extra_seconds)

    def _request(self, action: str, method: str, path: str, body: str | None = None, extra_seconds: float = 0) -> str:
        if not self.running:  # another program may have the port by now
            raise self._process.error(f"is not running, so {action} failed")
        # Unlike urllib, http.client ignores the proxy variables.
        connection = http.client.HTTPConnection(
            urlsplit(self._endpoint).netloc, timeout=_REQUEST_SECONDS + extra_seconds
        )
        try:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            raise self._process.error(f"did not answer {action}: {error}") from error
        finally:
            connection.close()
        if response.status != http.client.OK:
            with contextlib.suppress(ValueError, KeyError, TypeError):
                text = json.loads(text)["message"]
            raise RoundtableError(f"{action}: {text}", response.status)
        return text


def _seconds(duration: float | timedelta) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def _duration(duration: float | timedelta) -> str:
    """Formats a duration for Go, which accepts no exponent."""
    return f"{_seconds(duration):.6f}s"
