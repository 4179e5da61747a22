"""The limits of changes, and the objects that each leaves alone."""

import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.errors import UsageError
from kschedctl.objects.node import Node
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_entries import change_entry, parse_entry
from kschedctl.whatif.changes.change_parsers import MAX_ADDED_NODES, MAX_REPLICAS
from kschedctl.whatif.changes.changes import AddNode, Delete, DrainNodes, Scale
from kschedctl.whatif.changes.object_changes import JsonPatch, with_patches
from kschedctl.whatif.changes.replicas import ReplicaSource, create_extra_replicas
from kschedctl.whatif.simulate import SimulationSpec, build_api_state
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import session
from tests.support.cases import annotated, cron_job, job, labeled, parsed, patched, web, with_last
from tests.support.check_clusters import app, running

STATIC = annotated(s.pod("static"), {"kubernetes.io/config.mirror": "x"})
LIVE = app("web", "a1")
SHOP = m.manifest("v1", "Namespace", "shop")


def state_after(cluster, *changes, manifests=(), **fields):
    objects = parsed(s.node("a1"), *cluster)
    spec = SimulationSpec(parsed(*manifests) if manifests else (), changes=changes, **fields)
    return build_api_state(objects, spec, session=session(objects))


@pytest.mark.parametrize(
    ("kind", "valid", "invalid"),
    [
        ("add-node", f"like=a1={MAX_ADDED_NODES}", f"like=a1={MAX_ADDED_NODES + 1}"),
        ("add-node", {"template": m.node("b")}, {"template": SHOP}),
        ("scale", f"deploy/web={MAX_REPLICAS}", f"deploy/web={MAX_REPLICAS + 1}"),
        ("scale", "deploy/web=0", "deploy/web=" + "9" * 5000),
        ("priority", "deploy/web=-2000001000", "deploy/web=-2000001001"),
        ("priority", "deploy/web=high", "deploy/web="),
        ("evict", "shop/pod/a", "a/shop/pod/a"),
        ("evict", "pod/a", "pod/"),
        ("taint", "a1 key:-", "a1 key:"),
        ("taint", "a1 key=a:NoSchedule", "a1 key=?:NoSchedule"),
        ("label", "a1 key=", "a1 key"),
        ("fail-domain", "key=a", "?=a"),
        ("fail-domain", "key=a", "key="),
        (
            "json-patch",
            {"object": "pod/a", "patch": [{"op": "remove", "path": "/a"}]},
            {"object": "pod/a", "patch": [{"op": "remove", "path": "/a"}, {"op": "add", "path": "/a"}]},
        ),
    ],
    ids=lambda value: str(value)[:24],
)
def test_entry_is_rejected_just_past_what_is_valid(kind, valid, invalid):
    assert len(parse_entry(kind, valid, ChangeContext())) == 1
    with pytest.raises(UsageError):
        parse_entry(kind, invalid, ChangeContext())


@pytest.mark.parametrize(
    ("kind", "argument", "written"),
    [
        ("add-node", {"like": "a1"}, {"like": "a1", "count": 1}),
        ("add-node", {"like": "a1", "count": 2, "zone": "b", "labels": {"a": "b"}, "name": "n", "first": True}, None),
        ("delete", {"object": "shop/pod/a", "afterManifests": True}, None),
        ("delete", {"object": "shop/pod/a"}, "shop/pod/a"),
        ("autoscale", True, None),
        ("taint", "a1 key-", None),
    ],
)
def test_entry_survives_a_round_trip(kind, argument, written):
    (change,) = parse_entry(kind, argument, ChangeContext())
    assert change_entry(change) == {kind: written or argument}


def json_patch(reference, path, value):
    return "json-patch", {"object": reference, "patch": [{"op": "add", "path": path, "value": value}]}


@pytest.mark.parametrize(
    ("kind", "argument"),
    [
        ("evict", "shop/pod/static"),
        ("evict", "shop/deploy/web"),
        ("scale", "shop/pod/static=1"),
        ("add-object", m.manifest("example.com/v1", "Database", "orders")),
        json_patch("shop/deploy/web", "/spec/replics", 1),
        json_patch("shop/deploy/web", "/spec/replicas", "many"),
        json_patch("node/a1", "/status/allocatable/cpu", "many"),
    ],
)
def test_change_that_cannot_apply_is_an_error(kind, argument):
    changes = parse_entry(kind, argument, ChangeContext())
    with pytest.raises(UsageError):
        state_after([STATIC, *LIVE], *changes)


def test_count_may_be_zero_but_not_negative():
    assert len(state_after(LIVE, AddNode(0, "a1"), Scale("shop/deploy/web", 0)).all(Node)) == 1
    for change in (AddNode(-1, "a1"), Scale("shop/deploy/web", -1)):
        with pytest.raises(UsageError):
            state_after(LIVE, change)


@pytest.mark.parametrize(
    ("cluster", "replicas", "is_ignored"), [(LIVE, 0, True), (LIVE, 1, False), (LIVE[1:], 0, False)]
)
def test_deployment_undoes_the_scale_down_of_its_replica_set(cluster, replicas, is_ignored):
    assert bool(state_after(cluster, Scale("shop/rs/web-5d4f", replicas)).ignored_scaling) == is_ignored


UNREADY = {"conditions": [{"type": "Ready", "status": "False"}]}


@pytest.mark.parametrize(
    ("cluster", "is_permanent"),
    [
        (LIVE, {"shop/web": False}),
        ([*with_last(LIVE, status=UNREADY), app("web", "a1", "a1")[-1]], {"shop/web": True}),
        ([*LIVE, m.pdb("web", "other", minAvailable=0)], {"shop/web": True, "shop/other": True}),
        ([labeled(STATIC, {"app": "web"})], {}),
    ],
)
def test_drain_records_the_pdbs_that_it_bypasses(cluster, is_permanent):
    assert state_after([*cluster, m.pdb("web", minAvailable=2)], DrainNodes("a1")).bypassed_pdbs == is_permanent


def test_pvc_is_recreated_only_if_no_scheduled_pod_uses_it():
    claim = s.pvc("data")
    deletion = Delete("shop/pvc/data")
    mount = s.with_pvc("data")
    others = [
        s.pod("a", on="", spec=mount),
        s.pod("b", spec=mount, deletionTimestamp=s.ago(0)),
        s.pod("c", spec=s.with_pvc("other")),
    ]
    assert [obj.name for obj in state_after([claim, *others], deletion, deletion, manifests=[claim]).recreated] == [
        "data"
    ]
    with pytest.raises(UsageError):
        state_after([claim, s.pod("user", spec=mount)], deletion, manifests=[claim])


def test_manifests_that_were_not_read_from_files_are_patched():
    release = ManifestSet(tuple(parsed(web(), patched(web(), metadata={"namespace": "other"}))))
    patch = JsonPatch("shop/deploy/web", [{"op": "replace", "path": "/spec/replicas", "value": 3}])
    assert [obj.spec.replicas for obj in with_patches(release, [patch], None).objects] == [3, 1]


@pytest.mark.parametrize(
    "workload", [cron_job(suspend=True), job(suspend=True, completions=1) | {"status": {"succeeded": 1}}]
)
def test_copies_of_a_job_ignore_its_state(workload):
    assert len(create_extra_replicas(ApiState(()), ReplicaSource(*parsed(workload)), 3)) == 3


@pytest.mark.parametrize(
    ("nodes", "names"), [((), ["db-0", "db-1"]), (("a1",), ["db-2", "db-3"]), (("a1",) * 3, ["db-3", "db-4"])]
)
def test_copies_of_a_stateful_set_follow_its_replicas(nodes, names):
    objects = parsed(*running(m.stateful_set("db", 2, s.SPEC), *nodes))
    assert [
        replica.name for replica in create_extra_replicas(ApiState(objects), ReplicaSource(objects[0]), 2)
    ] == names


QUOTA = m.quota({"pods": "0"})
RAISED = m.quota({"pods": "1"})


@pytest.mark.parametrize(
    ("manifest", "fields", "is_retried"),
    [
        (QUOTA, {}, False),
        (labeled(QUOTA, {"a": "b"}), {}, False),
        (RAISED, {}, True),
        (RAISED, {"ignore_pending": True}, False),
        (RAISED, {"ignore_pending": True, "retries_refused": True}, True),
        (patched(RAISED, metadata={"namespace": "other"}), {}, False),
        (SHOP, {}, False),
        (labeled(SHOP, {"a": "b"}), {}, True),
        (m.priority_class("own", 1), {}, True),
        (m.priority_class("other", 1), {}, False),
        (m.manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "a"), {}, True),
        (m.pdb("web"), {}, False),
    ],
)
def test_refused_pods_are_retried_if_their_admission_changes(manifest, fields, is_retried):
    refused = s.deployment("web", 1, s.SPEC | {"priorityClassName": "own"}, failure=s.DENIED)
    state = state_after([SHOP, QUOTA, *refused], manifests=[manifest], **fields)
    assert ([key.name for key in state.deployed], len(state.notes)) == (["web"] * is_retried, is_retried)
