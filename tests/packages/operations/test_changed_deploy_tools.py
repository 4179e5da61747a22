"""The tool that applies an object now decides its merge, whichever tools have written it before."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.applied_objects import ARGO_TRACKING, deployed, edited, in_container, in_pod, marked, redeployed
from tests.support.cases import annotated, labeled, patched
from tests.support.check_cases.merges import PAIR, PINNED, new_image
from tests.support.check_clusters import running
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
TAINT = {"key": "dedicated", "effect": "NoSchedule"}
NODES = [m.node(name, cpu=4000) for name in ("a1", "b1")]
TAINTED_NODES = [patched(node, spec={"taints": [TAINT]}) for node in NODES]
TOLERANT = patched(PAIR, **in_pod(tolerations=[TAINT | {"operator": "Exists"}]))
CHART_LABEL = {"app.kubernetes.io/managed-by": "Helm"}


def gate(nodes, live, manifest, *, is_snapshot=False):
    """Return the verdict, and the codes of the blockers and doubts."""
    cluster = write_list("cluster.json", [*nodes, *running(live, "a1", "a1")])
    if is_snapshot:
        cli.run("snapshot", "convert", cluster, "-o", cluster := "snapshot.json")
    release = write_list("release.json", [manifest])
    options = ["--no-fixes", "--allow-caveat", "namespace-only", "-o", "json"]
    report = cli.run("gate", release, "-c", cluster, *options, exit_codes=cli.ANY_VERDICT).report
    findings = (each for each in report["findings"] if each["weight"] != "note" and not each["accepted"])
    return report["verdict"], {finding["code"] for finding in findings}


@pytest.mark.parametrize("is_snapshot", [False, True], ids=["export", "snapshot"])
@pytest.mark.parametrize(
    ("first", "latest"), [("helm4", "apply"), ("flux", "argo"), ("argo", "helm3"), ("create", "replace")]
)
@pytest.mark.rotates("is_snapshot")
def test_latest_tool_removes_what_it_has_applied(first, latest, is_snapshot):
    live = redeployed(deployed(PAIR, first), TOLERANT, latest)

    assert gate(TAINTED_NODES, live, new_image(PAIR), is_snapshot=is_snapshot)[0] == "no"
    assert gate(TAINTED_NODES, live, new_image(TOLERANT), is_snapshot=is_snapshot)[0] == "yes"


def test_dropped_selector_is_no_doubt_after_a_move_from_helm():
    live = redeployed(deployed(PAIR, "helm3"), patched(PAIR, **PINNED), "apply")

    assert gate(NODES, live, new_image(PAIR)) == ("yes", set())


@pytest.mark.parametrize("is_snapshot", [False, True], ids=["export", "snapshot"])
def test_own_tool_comes_before_the_latest(is_snapshot):
    live = redeployed(deployed(PAIR, "helm4"), patched(PAIR, **PINNED), "apply")

    assert gate(NODES, live, marked(new_image(PAIR), "helm4"), is_snapshot=is_snapshot)[0] == "no"
    assert gate(NODES, live, new_image(PAIR), is_snapshot=is_snapshot)[0] == "yes"


@pytest.mark.parametrize(
    ("first", "latest", "labels"),
    [("helm4", "apply", CHART_LABEL), ("helm4", "replace", {}), ("argo-server-side", "replace", {})],
    ids=["chart", "edited copy", "tracked"],
)
def test_tool_that_remains_possible_is_a_doubt_only_if_it_decides(first, latest, labels):
    live = redeployed(deployed(PAIR, first), TOLERANT, latest)
    manifest = labeled(new_image(PAIR), labels)

    assert gate(TAINTED_NODES, live, manifest) == ("unknown", {"field-may-stay"})
    assert gate(NODES, live, manifest) == ("yes", set())


def test_controller_that_no_longer_tracks_the_object_is_not_tried():
    tracked = redeployed(deployed(PAIR, "argo"), patched(PAIR, **PINNED), "helm3")
    released = patched(tracked, metadata={"annotations": dict.fromkeys(ARGO_TRACKING)})

    assert gate(NODES, tracked, new_image(PAIR)) == ("unknown", {"field-may-stay"})
    assert gate(NODES, released, new_image(PAIR)) == ("yes", set())


@pytest.mark.parametrize(("tool", "verdict"), [("apply", "yes"), ("helm4", "no")])
def test_only_the_tool_that_applies_can_conflict(tool, verdict):
    live = redeployed(deployed(PAIR, "helm4"), patched(PAIR, spec={"minReadySeconds": 1}), "apply")

    assert gate(NODES, live, marked(patched(PAIR, spec={"minReadySeconds": 2}), tool))[0] == verdict


@pytest.mark.parametrize(
    ("live_policy", "written_policy", "verdict"),
    [("Merge", "Merge", "no"), ("merge", "", "no"), ("", "Merge", "no"), ("Override", "Override", "yes")],
)
def test_flux_keeps_the_fields_of_kubectl_with_its_merge_policy(live_policy, written_policy, verdict):
    def with_policy(manifest, policy):
        return annotated(manifest, {"kustomize.toolkit.fluxcd.io/ssa": policy}) if policy else manifest

    huge = in_container(resources={"requests": {"memory": "100Gi"}})
    live = edited(deployed(with_policy(PAIR, live_policy), "flux"), huge, "kubectl-set")

    assert gate(NODES, live, with_policy(new_image(PAIR), written_policy))[0] == verdict


@pytest.mark.parametrize(("is_owned", "expected"), [(False, ("unknown", {"field-may-stay"})), (True, ("no",))])
def test_replace_that_only_removed_fields_shows_in_the_erased_annotation(is_owned, expected):
    live = patched(deployed(TOLERANT, "apply"), metadata={"annotations": None})
    if not is_owned:  # an export drops only the value
        del live["metadata"]["managedFields"][0]["fieldsV1"]["f:metadata"]["f:annotations"]

    assert gate(TAINTED_NODES, live, new_image(PAIR))[: len(expected)] == expected
    assert gate(NODES, live, new_image(PAIR)) == ("yes", set())
