"""A fix is known by its changes, and one that has none is still shown."""

from itertools import pairwise

import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.causes.steps.fix_keys import fix_key, joined_fixes
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.fixes.build import fix_report
from kschedctl.reports.fixes.model import FixReport
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes
from kschedctl.whatif.changes.changes import Cordon
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def test_key_follows_from_the_changes_and_not_from_the_words(tmp_path):
    cluster = Cluster.load(write_list(tmp_path / "cluster.json", [m.node("a1"), m.node("a2")]))
    definitions = Definitions(ManifestSet(), cluster.records.store)

    def uncordon(text, *nodes):
        steps = (ChangeStep(FixKind.UNCORDON, text, (Cordon(node, False), CountNewNodes())) for node in nodes)
        return Fix(tuple(steps), definitions=definitions)

    fixes = [uncordon("Open it", "a1"), uncordon("Open it", "a2"), uncordon("Open them", "a1", "a2")]

    assert joined_fixes([*fixes, uncordon("Uncordon a1", "a1")]) == fixes
    assert [fix_report(fix).key for fix in fixes] == [fix.key for fix in fixes]


def test_key_survives_storing_a_report():
    entry = {"json-patch": {"object": "shop/Deployment/web", "patch": ({"op": "remove", "path": "/spec/x"},)}}
    stored = {"json-patch": {"patch": [{"path": "/spec/x", "op": "remove"}], "object": "shop/Deployment/web"}}

    assert fix_key([entry], "") == fix_key([stored], "")


@pytest.mark.parametrize("entries", [[], [{}]], ids=["no patch", "earlier release"])
def test_fixes_without_entries_stay_apart(entries):
    assert fix_key(entries, "Add a node") != fix_key(entries, "Lower the request")


def listed(text, *drawbacks, proof="passes", cost=1.0, scenario=None):
    fields = {"risk": "safe", "helps": [], "changes": []}
    return FixReport(text=text, proof=proof, drawbacks=list(drawbacks), cost=cost, scenario=scenario, **fields)


@pytest.mark.parametrize(("graver", "milder"), list(pairwise(Drawback)))
def test_passing_fixes_are_ranked_alike_whichever_search_finds_them(graver, milder):
    better, worse = listed("better", milder), listed("worse", graver)

    assert joined_fixes([worse], [better]) == joined_fixes([better], [worse]) == [better, worse]
    assert joined_fixes([worse, better]) == [better, worse]


def test_cost_counts_after_every_drawback_but_a_lack_of_evidence():
    fixes = [listed("cheap", Drawback.NO_EVIDENCE), listed("costly", cost=9), listed("late", Drawback.LAST_RESORT)]

    assert joined_fixes(reversed(fixes)) == fixes


@pytest.mark.parametrize(
    ("later", "leads"),
    [({}, True), ({"proof": "partial"}, False), ({"scenario": "zone loss"}, False)],
    ids=["passes", "partial", "one scenario"],
)
def test_fix_for_a_further_part_leads_only_if_it_alone_passes(later, leads):
    first, _ = joined_fixes([listed("node", Drawback.INCOMPLETE, proof="partial")], [listed("edit", **later)])

    assert (first.text == "edit") == leads


def with_pending_pod(name, template_fields, pod_fields):
    """Return a Deployment whose only pod is pending. Admission has given that `pod_fields`."""

    def owned(manifest, kind):
        manifest["metadata"]["labels"] = {"app": name}
        manifest["metadata"]["ownerReferences"] = [
            {"apiVersion": "apps/v1", "kind": kind, "name": name, "controller": True}
        ]
        return manifest

    template = m.pod_spec(100, **template_fields)
    pod = m.pod(f"{name}-new", m.pod_spec(100, **pod_fields)) | {"status": {"phase": "Pending"}}
    replica_set = m.workload("ReplicaSet", name, template, replicas=1)
    return [m.deployment(name, 1, template), owned(replica_set, "Deployment"), owned(pod, "ReplicaSet")]


TERMS = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "In", "values": ["generall"]}]}]}
MISTYPED = {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": TERMS}}}
NO_SUCH_NODE = {"nodeSelector": {"example.com/gpu": "large"}}
NEIGHBORS = {
    "alone": [],
    "same cause": with_pending_pod("web", {}, MISTYPED),
    "two causes": [*with_pending_pod("web", {}, MISTYPED), *with_pending_pod("zoo", NO_SUCH_NODE, NO_SUCH_NODE)],
}


@pytest.mark.parametrize("neighbors", NEIGHBORS.values(), ids=NEIGHBORS)
@pytest.mark.parametrize("command", ["explain -A", "check", "simulate"])
@pytest.mark.rotates("command")
def test_candidate_without_a_patch_is_shown_but_not_saved(command, neighbors):
    cluster = [m.node("a1"), m.node("a2"), *with_pending_pod("api", {}, MISTYPED), *neighbors]

    screen = " ".join(cli.ask(command, cluster).stdout.split())
    report = cli.ask_json(command, cluster).report

    assert "from generall to general" in screen
    assert "there is no patch" in screen
    assert report["fixes"] == []
