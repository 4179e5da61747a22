"""Admission policies survive a snapshot, and redaction keeps only their structure."""

import pytest

from kschedctl.control_plane.admission.policies import may_change_scheduling
from kschedctl.sources.load import load
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from kschedctl.sources.stored_forms.reduction import reduce_object
from tests.support.builders import made
from tests.support.input_files import write_list
from tests.support.manifests import manifest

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
    write_list(in_tmp_path / "in.json", items)
    snapshot = to_snapshot(loaded := load(["in.json"]), [])
    save_snapshot(snapshot, "plain.json")
    save_snapshot(redact_names(snapshot).snapshot, "redacted.json")
    assert load(["plain.json"]).objects == snapshot.objects
    assert (snapshot.objects == loaded.objects) == (field == "validations")
    assert loaded.objects == load(["in.json"], check_fields=True).objects
    policy, binding = load(["redacted.json"]).objects
    assert binding.spec.policy_name == policy.name
    (rule,) = policy.spec.match_constraints.resource_rules
    assert (rule.resources, len(rule.resource_names), len(getattr(policy.spec, field))) == (("deployments",), 1, 1)
    assert "acme" not in (in_tmp_path / "redacted.json").read_text()


def mutating_policy(**spec):
    return made(manifest("admissionregistration.k8s.io/v1", "MutatingAdmissionPolicy", "inject", spec=spec))


@pytest.mark.parametrize("field", ["env", "nodeSelector", "priorityClassName"])
@pytest.mark.parametrize("place", ["jsonPatch", "applyConfiguration", "variable"])
def test_snapshot_keeps_the_fields_of_a_mutation_but_not_its_values(place, field):
    entry = {"expression": f"Object{{spec: Object.spec{{{field}: 'hunter2', pin: 987654}}}}"}
    spec = {"variables": [entry | {"name": "patch"}]} if place == "variable" else {"mutations": [{place: entry}]}
    stored = reduce_object(mutating_policy(**spec))
    assert ("hunter2" in repr(stored), "987654" in repr(stored)) == (False, False)
    assert may_change_scheduling(stored.spec) == (field != "env")
    assert reduce_object(stored) == stored


@pytest.mark.parametrize(
    ("condition", "is_kept"),
    [
        ('!object.spec.containers[0].env.exists(e, e.value == "hunter2")', False),
        ("object.metadata.annotations['inject'] == 'true'", True),
        ("object.metadata.labels['team'] == 'gpu'", True),
    ],
)
def test_match_condition_is_dropped_if_it_repeats_an_injected_value(condition, is_kept):
    mutation = {"jsonPatch": {"expression": "['hunter2', 'true', 'gpu']"}}
    stored = reduce_object(mutating_policy(mutations=[mutation], matchConditions=[{"expression": condition}]))
    assert [entry.expression for entry in stored.spec.match_conditions] == [condition if is_kept else ""]
