"""The pytest plugin, which provides the `roundtable` fixture."""

import contextlib
from collections.abc import Iterator

import pytest

from ._roundtable import DEFAULT_REGIONS, Roundtable, start


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("roundtable_regions", "regions of the roundtable fixture", "args", list(DEFAULT_REGIONS))
    parser.addini("roundtable_args", "further flags of `roundtable dev`", "args")
    parser.addini("roundtable_load", "templates, models, seed files or folders that every test starts with", "paths")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "roundtable(*regions): the regions of this test's roundtable fixture")


class _Servers:
    """One process for each list of regions that the tests ask for."""

    def __init__(self, args: list[str], cleanup: contextlib.ExitStack) -> None:
        self._args = args
        self._cleanup = cleanup
        self._started: dict[tuple[str, ...], Roundtable] = {}

    def empty(self, regions: tuple[str, ...]) -> Roundtable:
        # A process is forgotten if its reset fails, so that only one test fails with it.
        server = self._started.pop(regions, None)
        if server and server.running:
            server.reset()
        else:
            server = self._cleanup.enter_context(start(*regions, args=self._args))
        self._started[regions] = server
        return server


@pytest.fixture(scope="session")
def _roundtable_servers(pytestconfig: pytest.Config) -> Iterator[_Servers]:
    with contextlib.ExitStack() as cleanup:
        load = [f"--load={path}" for path in pytestconfig.getini("roundtable_load")]
        yield _Servers([*load, *pytestconfig.getini("roundtable_args")], cleanup)


@pytest.fixture
def roundtable(request: pytest.FixtureRequest, _roundtable_servers: _Servers) -> Roundtable:
    """Linked regions with no data but that of the `roundtable_load` setting.

    The tests of a session or xdist worker share their process.

    Choose the regions with the `roundtable_regions` setting or `@pytest.mark.roundtable("eu-west-1", ...)`.
    """
    marker = request.node.get_closest_marker("roundtable")
    if marker and (marker.kwargs or not marker.args or not all(isinstance(name, str) for name in marker.args)):
        pytest.fail('the roundtable marker takes region names: roundtable("us-east-1", "eu-west-1")', pytrace=False)
    return _roundtable_servers.empty(tuple(marker.args if marker else request.config.getini("roundtable_regions")))
