"""Structs that define their own equality. Unlike other classes, they do not derive `!=` from `==`."""

from copy import copy

import pytest

from kschedctl.cel import semver
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT
from kschedctl.objects.quantity import parse_quantity


@pytest.mark.parametrize("value", [parse_quantity("0"), semver.parse("1.2.3"), DEFAULT], ids=str)
def test_inequality_is_the_opposite_of_equality(value):
    assert (value == copy(value), value != copy(value), value != "other") == (True, False, True)
