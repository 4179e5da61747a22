"""Admission policies survive a snapshot, and redaction keeps only their structure."""

import json

import pytest

from kschedctl.sources.load import load
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshot_writer import save_snapshot

EXPRESSION = {"expression": "object.metadata.name != 'acme'"}


@pytest.mark.parametrize(
    ("kind", "field", "entry"),
    [
        ("ValidatingAdmissionPolicy", "validations", EXPRESSION | {"message": "ask acme"}),
        ("MutatingAdmissionPolicy", "mutations", {"jsonPatch": EXPRESSION}),
    ],
)
def test_policy_and_binding_stay_linked(kind, field, entry, in_tmp_path):
    rules = [{"apiGroups": ["apps"], "resources": ["deployments"], "resourceNames": ["acme"]}]
    specs = {
        kind: {
            field: [entry],
            "variables": [{"name": "acme"} | EXPRESSION],
            "matchConstraints": {"resourceRules": rules},
        },
        f"{kind}Binding": {"policyName": "acme", "paramRef": {"name": "acme", "namespace": "acme"}},
    }
    items = [
        {"apiVersion": "admissionregistration.k8s.io/v1", "kind": name, "metadata": {"name": "acme"}, "spec": spec}
        for name, spec in specs.items()
    ]
    (in_tmp_path / "in.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    snapshot = to_snapshot(loaded := load(["in.json"]), [])
    save_snapshot(snapshot, "plain.json")
    save_snapshot(redact_names(snapshot).snapshot, "redacted.json")
    assert load(["plain.json"]).objects == loaded.objects == load(["in.json"], check_fields=True).objects
    policy, binding = load(["redacted.json"]).objects
    assert binding.spec.policy_name == policy.name
    (rule,) = policy.spec.match_constraints.resource_rules
    assert (rule.resources, len(rule.resource_names), len(getattr(policy.spec, field))) == (("deployments",), 1, 1)
    assert "acme" not in (in_tmp_path / "redacted.json").read_text()
