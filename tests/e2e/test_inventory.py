"""The inventory classifies everything that the real binaries and the API schema list."""

import subprocess

import pytest

from tests.accuracy.inventory.lists import admission_plugins, classified, drain_flags, pod_fields

pytestmark = pytest.mark.smoke


def help_text(control_plane, program, *arguments):
    command = [control_plane.binaries / program, *arguments, "--help"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def assert_classified(section, entries):
    assert entries
    assert sorted(entries - set(classified(section))) == []


def test_admission_plugins_are_classified(control_plane):
    assert_classified("admission plugins", admission_plugins(help_text(control_plane, "kube-apiserver")))


def test_drain_flags_are_classified(control_plane):
    assert_classified("drain flags", drain_flags(help_text(control_plane, "kubectl", "drain")))


def test_pod_fields_are_classified(control_plane):
    schemas = control_plane.request("GET", "/openapi/v3/api/v1").json()["components"]["schemas"]

    assert_classified("pod fields", set(pod_fields(schemas)))
