"""Released functions keep working under their old import paths."""

import json
import shlex

import msgspec
import pytest

import kschedctl
from kschedctl.causes.steps.context import FixContext
from kschedctl.errors import InputError, UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.json_patch import apply_patch
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.scheduler.volumes.claims import claim_uses
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.simulation.api_state import ApiState
from kschedctl.whatif.risks.disruption import FailureUnit
from tests.support.builders import old

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")


def make(kind, name="a", meta=(), **fields):
    metadata = {"name": name, "namespace": "" if kind is Node else "default", **dict(meta)}
    return msgspec.convert({"apiVersion": "v1", "kind": kind.__name__, "metadata": metadata, **fields}, kind)


def pod(name="a", meta=(), phase="Pending", **spec):
    return make(Pod, name, meta, spec={"containers": [{"name": "c", "image": "i"}], **spec}, status={"phase": phase})


def session_of(*objects):
    return kschedctl.Cluster(list(objects), kschedctl.scheduler_of()).session


def test_legacy_expand_lists_manifest_files_in_directory(tmp_path):
    expand = old("sources.content:expand")
    expanded = old("sources.content:Expanded")
    top = tmp_path / "a.yaml"
    nested = tmp_path / "sub/b.json"
    nested.parent.mkdir()
    top.touch()
    nested.touch()
    assert expand(str(tmp_path)) == expanded([str(top)], [str(nested.parent)])
    assert expand(f"{tmp_path}/**").files == [str(top), str(nested)]
    assert [expand(path).files for path in ("-", "absent")] == [["-"], ["absent"]]
    with pytest.raises(UsageError):
        expand("")
    with pytest.raises(InputError, match="it holds no"):
        expanded([], []).checked("dir", "it holds")


def test_legacy_helpers_detect_single_namespace_input():
    pods = [pod(meta={"resourceVersion": "1"})]
    caveats = old("reports.caveats.cluster:narrow_caveats")
    assert old("sources.narrow:narrow_note")(pods).code == caveats(pods, [])[0].code == "namespace-only"
    assert caveats([pod()], []) == []


def test_legacy_other_scheduler_extracts_name_from_message():
    other_scheduler = old("reports.simulate.other_schedulers:other_scheduler")
    session = session_of(make(Node), pod(schedulerName="volcano"))
    with session.deciding(session.pending()[0]) as decision:
        assert other_scheduler(decision.message) == "volcano"
    assert other_scheduler("0/1 nodes are available") == ""


@pytest.mark.parametrize("phase", ["Pending", "Running", "Succeeded", "Failed"])
def test_legacy_helper_exempts_non_running_pods_from_pdbs(phase):
    assert old("whatif.disruption.budgets:is_beyond_budgets")(pod(phase=phase)) == (phase != "Running")


@pytest.mark.parametrize(("unit", "count"), [(FailureUnit.NODES, 2), (FailureUnit.ZONES, 1)])
def test_legacy_too_few_reports_insufficient_nodes_or_zones(unit, count):
    too_few = old("whatif.disruption.survival:too_few")
    session = session_of(make(Node), make(Node, "b", {"labels": {"topology.kubernetes.io/zone": "z"}}))
    assert too_few(unit, session, count) == ""
    assert too_few(unit, session, count + 1).endswith(f"has {count}")


def test_legacy_wants_daemon_checks_daemonset_node_selector():
    wants_daemon = old("whatif.world.removal:wants_daemon")
    world = ApiState([make(DaemonSet, spec={"template": {"spec": {"nodeSelector": {"gpu": "yes"}}}})])
    owned = pod(meta={"ownerReferences": [{"kind": "DaemonSet", "name": "a", "controller": True}]})
    assert wants_daemon(world, owned, make(Node, meta={"labels": {"gpu": "yes"}}))
    assert not wants_daemon(world, owned, make(Node))
    assert wants_daemon(ApiState([]), owned, make(Node))


def test_legacy_stays_checks_no_execute_tolerations():
    stays = old("whatif.world.removal:stays")
    taint = Taint(key="k", effect="NoExecute")
    assert stays(pod(), Taint(key="k", effect="NoSchedule"))
    assert stays(pod(tolerations=[{"key": "k"}]), taint)
    assert not stays(pod(tolerations=[{"key": "k", "tolerationSeconds": 5}]), taint)
    assert not stays(pod(), taint)


def test_legacy_helper_returns_index_of_newly_created_pod():
    place = old("whatif.world.targets:place_of_coming_pod")
    world = ApiState([pod("existing")])
    world.create_pod(pod("a"))
    world.create_pod(pod("b"))
    assert (place(world, "pod/a"), place(world, "default/po/b")) == (0, 1)
    assert {place(world, name) for name in ("pod/existing", "deploy/a", "other/pod/a", "a")} == {None}


def test_legacy_pvc_fixes_suggest_empty_dir_or_unused_pvc():
    pending = pod(
        volumes=[
            {"name": "tmp", "emptyDir": {}},
            {"name": "data", "persistentVolumeClaim": {"claimName": "a"}},
        ]
    )
    claims = [make(PersistentVolumeClaim, name) for name in "ab"]
    session = session_of(make(Node), pending, *claims, make(PersistentVolumeClaim, "c", status={"phase": "Lost"}))
    (use,) = claim_uses(pending)
    with session.deciding(session.pending()[0]) as decision:
        situation = FixContext(session, pending, decision)
        fixes = [
            *old("advice.obstacles.claim_parts:as_empty_dir")(situation, use),
            *old("advice.obstacles.other_claims:free_claims")(
                situation, use, ClusterStorage.of(session.cluster).catalog
            ),
        ]
        assert old("advice.obstacles.claim_parts:as_empty_dirs")((1,), situation) == fixes[0]
    assert [apply_patch(situation.document, fix.edits[0].operations)["spec"]["volumes"][1] for fix in fixes] == [
        {"name": "data", "emptyDir": {}},
        {"name": "data", "persistentVolumeClaim": {"claimName": "b"}},
    ]


def test_legacy_echoing_prints_pvc_manifest_without_status():
    claim = make(PersistentVolumeClaim, status={"phase": "Pending"})
    command, manifest = shlex.split(old("advice.obstacles.claim_parts:echoing")(claim))
    assert (command, json.loads(manifest)["metadata"]["name"]) == ("echo", "a")
    assert "status" not in manifest
