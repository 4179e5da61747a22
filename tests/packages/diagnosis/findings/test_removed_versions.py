"""A release fails on a removed API version, even of a kind that is not simulated."""

import json

import pytest

from tests.support import manifests as m
from tests.support.references import BASE, SPEC


@pytest.mark.parametrize(("command", "code"), [("simulate", "api-removed"), ("gate", "served")])
def test_removed_version_is_one_blocker(run_on, command, code):
    def ask(version):
        manifests = [m.deployment("web", 1, SPEC), m.manifest(f"networking.k8s.io/{version}", "Ingress", "web")]
        exit_code, out = run_on(command, BASE, manifests, "--no-fixes", "-o", "json")
        return exit_code, [finding["code"] for finding in json.loads(out)["findings"] if finding["weight"] != "note"]

    assert [ask("v1beta1"), ask("v1")] == [(1, [code]), (0, [])]
