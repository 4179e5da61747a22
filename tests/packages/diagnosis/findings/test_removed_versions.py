"""A release fails on a removed API version, even of a kind that is not simulated."""

import json

import pytest

from tests.support import manifests as m
from tests.support.references import BASE, SPEC


@pytest.mark.parametrize(
    ("command", "expectations", "code"),
    [("simulate", None, "api-removed"), ("gate", None, "no-unread"), ("gate", {"noUnread": False}, "served")],
)
def test_removed_version_is_one_blocker(run_on, command, expectations, code):
    def ask(version):
        manifests = [m.deployment("web", 1, SPEC), m.manifest(f"networking.k8s.io/{version}", "Ingress", "web")]
        exit_code, out = run_on(command, BASE, manifests, "--no-fixes", "-o", "json", expectations=expectations)
        return exit_code, [finding["code"] for finding in json.loads(out)["findings"] if finding["weight"] != "note"]

    assert [ask("v1beta1"), ask("v1")] == [(1, [code]), (0, [])]
