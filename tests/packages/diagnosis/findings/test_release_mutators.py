"""A release that adds or changes a policy engine's mutation rule is an unknown."""

import pytest

from tests.support import manifests as m
from tests.support.cli import exit_code
from tests.support.findings import BASE, SPEC, YES, outcome
from tests.support.input_files import write_list

MUTATED = (2, {"mutation-unknown"})
WEB = m.deployment("web", 2, SPEC)


@pytest.mark.parametrize(
    ("api_version", "kind", "spec", "expected"),
    [
        ("mutations.gatekeeper.sh/v1", "Assign", {"location": "spec.nodeSelector"}, MUTATED),
        ("kyverno.io/v1", "ClusterPolicy", {"rules": [{"mutate": {"patchesJson6902": "[]"}}]}, MUTATED),
        ("kyverno.io/v1", "ClusterPolicy", {"rules": [{"validate": {"message": "no"}}]}, YES),
    ],
)
def test_mutator_in_the_release(run_on, api_version, kind, spec, expected):
    assert outcome(run_on, "gate", BASE, [WEB, m.manifest(api_version, kind, "rule", spec=spec)]) == expected


@pytest.mark.parametrize(("location", "expected"), [("spec.nodeSelector", 0), ("spec.tolerations", 2)])
@pytest.mark.usefixtures("certain_answers")
def test_mutator_that_the_base_revision_has_is_excused(in_tmp_path, location, expected):
    base = m.manifest("mutations.gatekeeper.sh/v1", "Assign", "rule", spec={"location": "spec.nodeSelector"})
    write_list("base.json", [WEB, base])
    release = [WEB, base | {"spec": {"location": location}}]
    write_list("new.json", release)
    write_list("c.json", BASE)
    assert exit_code("gate", "-c", "c.json", "-f", "new.json", "--base", "base.json") == expected
