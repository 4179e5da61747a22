"""The fixture that every law takes."""

import os

import pytest

pytest.register_assert_rewrite("tests.laws.answers", "tests.laws.trial")


@pytest.fixture
def trial(request, in_tmp_path, monkeypatch):
    """A trial whose random choices depend only on the name of the test case and on `--law-seed`."""
    from tests.laws.trial import Trial  # after its assertions are registered

    monkeypatch.setenv("KUBECONFIG", os.devnull)  # a command that loses its -c must not reach a real cluster
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)
    monkeypatch.setenv("COLUMNS", "1000")
    return Trial(f"{request.node.name} {request.config.getoption('--law-seed')}")
