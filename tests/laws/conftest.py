"""The fixtures that supply the inputs of a law."""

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


@pytest.fixture
def problem(request, in_tmp_path, monkeypatch):
    """The recorded problem that the parameter names. Its files are in the working directory."""
    from tests.laws.problems import PROBLEMS  # reading them takes a moment

    monkeypatch.setenv("KUBECONFIG", os.devnull)
    monkeypatch.setenv("COLUMNS", "80")
    PROBLEMS[request.param].write()
    return PROBLEMS[request.param]
