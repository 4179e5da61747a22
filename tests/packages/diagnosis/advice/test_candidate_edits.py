"""All edits of a candidate count, in its test and in the changes that carry it out."""

import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.advice.verifier import FixVerifier
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.patches.json_patch import add_op, remove_op
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.object_changes import JsonPatch
from tests.support.applied_fixes import fix_commands
from tests.support.builders import made, node, pod, session, taint


def test_equal_wording_does_not_share_a_verification():
    verifier = FixVerifier(session([node("n1", labels={"tier": "gold"})]), made(pod("new")))

    def verify(tier):
        patch = PodPatch((add_op({"tier": tier}, "spec", "nodeSelector"),))
        return verifier.verify([CandidateStep(FixKind.SETTING, "Select another tier", (patch,))])

    assert [verify(tier) is not None for tier in ("gold", "tin", "gold")] == [True, False, True]
    assert verifier.trial_count == 2


@pytest.mark.parametrize(
    ("operation", "expected"),
    [
        (remove_op("metadata", "labels", "tier"), "tier"),
        (add_op([taint("team=data:NoSchedule")], "spec", "taints"), "NoSchedule"),
        (add_op("10.0.0.0/24", "spec", "podCIDR"), "podCIDR"),
    ],
)
def test_commands_make_every_operation_of_a_node_patch(operation, expected):
    patch = ObjectPatch(Reference("Node", "", "n1"), (add_op("ssd", "metadata", "labels", "disk"), operation))
    fix = CandidateFix((CandidateStep(FixKind.LABEL_NODE, "Set up n1", (patch,)),))
    target = PatchTarget(Reference("Pod", "default", "new"))

    commands = " ".join(fix_commands(fix, target, [made(node("n1", labels={"tier": "tin"}))]))

    assert "ssd" in commands
    assert expected in commands


@pytest.mark.parametrize(("removed", "is_possible"), [("hostNetwork", True), ("hostname", True), ("affinity", False)])
def test_no_operation_may_remove_a_field_that_the_manifest_lacks(removed, is_possible, monkeypatch):
    manifest = pod("new", hostNetwork=True)
    obj = made(manifest)
    monkeypatch.setattr(ManifestSet, "documents_by_id", lambda _: {id(obj): manifest})
    change = JsonPatch("default/Pod/new", [add_op("web", "spec", "hostname"), remove_op("spec", removed)])

    assert Definitions(ManifestSet((obj,)), Store([])).can_make([change]) is is_possible
