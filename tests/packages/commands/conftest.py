"""Fixtures for the tests of commands."""

import pytest


@pytest.fixture
def only_input_guard(monkeypatch):
    """Turn off the guard for a file's content, which would hide a gap in the guard for inputs."""
    monkeypatch.setattr("commands.existing_files.protected_content", lambda path, own_kinds: None)
