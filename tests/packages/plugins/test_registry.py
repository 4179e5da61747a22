"""The supported import path of the built-in plugins."""

import kschedctl
from kschedctl.plugins.registry import IN_TREE


def test_registry_is_the_one_that_the_scheduler_uses():
    assert IN_TREE is kschedctl.IN_TREE
    assert "NodeResourcesFit" in IN_TREE
