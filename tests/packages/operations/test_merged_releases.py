"""Every command answers for the merged object, and says what the apply does beyond the manifest."""

import pytest

from kschedctl.objects.patches.strategic_merge import strategic_merge
from tests.support import manifests as m
from tests.support.applied_objects import deployed, edited, in_container, in_pod, marked, scaled
from tests.support.cases import Case, gate, labeled, patched, with_fix
from tests.support.check_cases.common import NODES
from tests.support.check_cases.merges import MEMORY, PAIR, PINNED, UNCOUNTED, new_image, renaming, with_pods

pytestmark = pytest.mark.usefixtures("in_tmp_path")
HUGE = in_container(resources={"requests": {"memory": "10Gi"}})
OTHERS = [m.pdb("nothing", maxUnavailable=1), m.storage_class()]


def case_of(command, live, release, *others):
    return Case(command, [*NODES, *OTHERS, *with_pods(live), *others], release)


def upgrade(command, edit, tool="apply"):
    return case_of(command, edited(deployed(PAIR, tool), edit), [marked(new_image(PAIR), tool)])


def codes_of(report, *weights):
    return {finding["code"] for finding in report["findings"] if finding["weight"] in weights}


@pytest.mark.parametrize("command", ["gate", "simulate", "explain", "preempt", "capacity --target 1"])
@pytest.mark.parametrize(("edit", "verdict"), [(HUGE, "no"), (MEMORY, "yes")], ids=["too large", "fits"])
@pytest.mark.rotates("command")
@pytest.mark.usefixtures("without_fixes")
def test_every_command_sees_the_kept_field(command, edit, verdict):
    assert upgrade(command, edit).run().report["verdict"] == verdict


@pytest.mark.parametrize("tool", ["apply", "server-side", "helm4"])
@pytest.mark.parametrize("edit", [HUGE, PINNED], ids=["request", "selector"])
def test_cause_names_who_set_the_field(edit, tool):
    cause = upgrade("gate", edit, tool).report()["blocked"][0]["cause"]

    assert "kubectl-patch" in cause["text"]
    assert any(each["object"]["kind"] == "Deployment" and each["file"] is None for each in cause["settings"])


@pytest.mark.parametrize(("command", "edit"), [("gate", PINNED), ("explain --suggest", HUGE)])
@pytest.mark.parametrize("tool", ["apply", "helm4"])
def test_fix_for_a_kept_field_patches_the_live_object(command, edit, tool):
    case = upgrade(command, edit, tool)

    fix = next(fix for fix in case.run().report["fixes"] if "/template/" in str(fix["changes"][0]["patch"]))

    [change] = fix["changes"]
    [shell_command] = change["commands"]
    assert (change["file"], fix["steps"][0]["edits"], "--local" in shell_command) == (None, [], False)
    assert with_fix(case, fix)["verdict"] == "yes"


def test_deleting_a_line_does_not_remove_a_field_that_someone_else_owns():
    pinned = patched(new_image(PAIR), **PINNED)
    case = case_of("gate", edited(deployed(PAIR, "server-side"), PINNED), [pinned])
    removal = {
        "object": "shop/Deployment/web",
        "patch": [{"op": "remove", "path": "/spec/template/spec/nodeSelector"}],
    }

    assert with_fix(case, {"changes": [{"entry": {"json-patch": removal}}]})["verdict"] == "no"
    for fix in case.run().report["fixes"]:
        assert fix["proof"] != "passes" or with_fix(case, fix)["verdict"] == "yes"


def test_object_that_is_deleted_first_keeps_nothing():
    assert upgrade("simulate --delete shop/deploy/web", HUGE).report()["verdict"] == "yes"


def test_admission_sees_the_merged_object():
    restricted = labeled(m.manifest("v1", "Namespace", "shop"), {"pod-security.kubernetes.io/enforce": "baseline"})
    live = edited(deployed(PAIR, "apply"), in_container(securityContext={"privileged": True}))

    assert Case("gate", [*NODES, restricted, *with_pods(live)], [new_image(PAIR)]).report()["verdict"] == "no"


@pytest.mark.parametrize(("limit", "blockers"), [("1600m", {"apply-rejected"}), ("2", set())])
def test_merge_of_two_valid_objects_can_be_invalid(limit, blockers):
    live = edited(deployed(PAIR, "apply"), in_container(resources={"limits": {"cpu": limit}}))
    case = case_of("gate", live, [strategic_merge(PAIR, in_container(resources={"requests": {"cpu": "1800m"}}))])
    report = case.run().report

    assert codes_of(report, "blocker") & {"apply-rejected"} == blockers
    assert [with_fix(case, fix)["verdict"] for fix in report["fixes"][:1]] == ["yes"] * len(blockers)


@pytest.mark.parametrize(("tool", "blockers"), [("server-side", {"apply-rejected"}), ("apply", set())])
def test_change_to_recreate_is_decided_by_the_merge(tool, blockers):
    defaults = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}
    live = patched(deployed(PAIR, tool), spec={"strategy": defaults})

    report = case_of("gate", live, [patched(PAIR, spec={"strategy": {"type": "Recreate"}})]).report()

    assert codes_of(report, "blocker", "unknown") == blockers


def switch_to_recreate(command, rolling_update):
    live = patched(deployed(PAIR, "server-side"), spec={"strategy": {"type": "RollingUpdate", **rolling_update}})
    return case_of(command, live, [patched(PAIR, spec={"strategy": {"type": "Recreate"}})])


ROLLING = {"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_patch_of_a_live_default_also_sets_what_would_bring_it_back(command):
    case = switch_to_recreate(command, ROLLING)

    fix = case.run().report["fixes"][0]

    [shell_command] = fix["changes"][0]["commands"]
    assert '{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}' in shell_command
    assert (fix["proof"], fix["steps"][0]["losses"], with_fix(case, fix)["verdict"]) == ("passes", [], "yes")


def test_api_server_fills_in_a_removed_default_again():
    removal = {"object": "shop/Deployment/web", "patch": [{"op": "remove", "path": "/spec/strategy/rollingUpdate"}]}

    report = with_fix(switch_to_recreate("gate", ROLLING), {"changes": [{"entry": {"json-patch": removal}}]})

    assert codes_of(report, "blocker") == {"apply-rejected"}


def autoscaler():
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 2}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)


def test_dropped_count_warns_beside_an_autoscaler():
    report = case_of("gate", deployed(PAIR, "apply"), [UNCOUNTED, autoscaler()]).report()

    assert (report["verdict"], "replicas-dropped" in codes_of(report, "note")) == ("yes", True)


@pytest.mark.parametrize(("autoscalers", "doubts"), [([], {"field-may-stay"}), ([autoscaler()], set())])
def test_count_that_helm_3_may_reset_is_no_doubt_beside_an_autoscaler(autoscalers, doubts):
    live = scaled(deployed(UNCOUNTED, "helm3"), 2)
    cluster = [*NODES, *OTHERS, *with_pods(live), m.pdb("web", minAvailable=1), *autoscalers]

    report = gate({"drainable": "pool=general"}, cluster, [marked(UNCOUNTED, "helm3")]).report()

    assert codes_of(report, "blocker", "unknown") == doubts


@pytest.mark.parametrize(
    ("command", "edit", "doubts"),
    [("gate", PINNED, {"field-may-stay"}), ("gate", MEMORY, set()), ("simulate", PINNED, set())],
)
def test_manifest_with_the_live_uid_is_an_edit(command, edit, doubts):
    identity = {"uid": "6f1c"}
    live = patched(edited(deployed(PAIR, "apply"), edit), metadata=identity)

    report = case_of(command, live, [patched(new_image(PAIR), metadata=identity)]).report()

    assert codes_of(report, "blocker", "unknown") == doubts


def test_object_that_may_stay_never_softens_a_no():
    report = renaming(5000).report()

    assert (report["verdict"], "not-pruned" in codes_of(report, "unknown")) == ("no", False)


def test_fix_that_needs_the_pruning_says_so():
    case = renaming(3000)
    case.files["release"] = [patched(case.files["release"][0], **in_pod(nodeSelector={"kubernetes.io/os": "linx"}))]

    fix = case.run().report["fixes"][0]

    assert fix["doubt"]
    assert "not-pruned" in codes_of(with_fix(case, fix), "unknown")
