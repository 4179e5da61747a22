"""Fixtures for the fake API server and a kubeconfig that points to it."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kschedctl.live import Connection, connect
from tests.support.live.clock import RetryClock
from tests.support.live.server import CERTIFICATE, TOKENS, ApiServer, running


@pytest.fixture
def server(request: pytest.FixtureRequest, retry_clock: RetryClock) -> Iterator[ApiServer]:
    """Serve the 1.36 recording, or the recording that the test passes as a parameter."""
    with running(getattr(request, "param", "responses")) as api:
        yield api


@pytest.fixture
def kubeconfig(server: ApiServer, tmp_path: Path) -> Path:
    """Write a kubeconfig with a context for each recorded user. The current context is admin."""
    cluster = {"server": server.url, "certificate-authority": str(CERTIFICATE)}
    users = [{"name": user, "user": {"token": token}} for user, token in TOKENS.items()]
    contexts = [{"name": user, "context": {"cluster": "c", "user": user}} for user in TOKENS]
    path = tmp_path / "kubeconfig"
    path.write_text(
        json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "c", "cluster": cluster}],
                "users": users,
                "contexts": contexts,
                "current-context": "admin",
            }
        )
    )
    return path


@pytest.fixture
def as_(kubeconfig: Path) -> Callable[[str], Connection]:
    """Return a function that connects as the given user."""
    return lambda user: connect(str(kubeconfig), user)


@pytest.fixture
def admin(as_: Callable[[str], Connection]) -> Connection:
    return as_("admin")


@pytest.fixture
def configure(kubeconfig: Path) -> Callable[..., str]:
    """A function that replaces the current user, updates its cluster and context, and returns the path."""

    def write(user=None, cluster=(), context=()):
        data = json.loads(kubeconfig.read_text())
        if user is not None:
            data["users"][0]["user"] = user
        data["clusters"][0]["cluster"].update(cluster)
        data["contexts"][0]["context"].update(context)
        kubeconfig.write_text(json.dumps(data))
        return str(kubeconfig)

    return write
