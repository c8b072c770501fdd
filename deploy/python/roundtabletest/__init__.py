"""Linked Roundtable regions for tests.

with roundtabletest.start("us-east-1", "eu-west-1") as roundtable:
    roundtable.client("us-east-1").list_tables()

Under pytest, use the `roundtable` fixture instead.
"""

from ._process import RoundtableError
from ._roundtable import DEFAULT_REGIONS, ClientConfig, FaultKind, Roundtable, start

__all__ = ["DEFAULT_REGIONS", "ClientConfig", "FaultKind", "Roundtable", "RoundtableError", "start"]
