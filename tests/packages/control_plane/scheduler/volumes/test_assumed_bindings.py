from kschedctl.control_plane.scheduler.volumes.assumed_bindings import AssumedBindings, BindingPlan, ClaimReference
from kschedctl.control_plane.scheduler.volumes.binding import BindingResult
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.pod_volumes import PodVolumes, classify_claims
from tests.support.storage import claim, cluster, local_class, node, pod, storage_class, volume

A, B = (ClaimReference(ClaimKey("default", name), name) for name in "ab")


def test_undo_restores_the_previous_assumed_bindings():
    assumed = AssumedBindings()
    first = assumed.commit(BindingPlan("n1", (("pv", A),), (A.key,)))
    second = assumed.commit(BindingPlan("n2", (("pv", B),), (A.key, B.key)))
    assert (assumed.claim_by_volume, assumed.node_by_claim) == ({"pv": B}, {A.key: "n2", B.key: "n2"})
    second()
    assert (assumed.claim_by_volume, assumed.node_by_claim) == ({"pv": A}, {A.key: "n1"})
    first()
    assert (assumed.claim_by_volume, assumed.node_by_claim) == ({}, {})


def answer(state, *claims):
    storage = ClusterStorage.of(state)
    volumes = classify_claims(pod("p", *claims), storage.catalog)
    assert isinstance(volumes, PodVolumes)
    return storage.binder.find_pod_volumes(volumes)


def plan_on(state, row, *claims) -> BindingPlan:
    result = answer(state, *claims)
    assert isinstance(result, BindingResult)
    return result.binding_plan(row, state.nodes.names[row])


def test_plan_binds_existing_pvs_and_provisions_the_rest():
    state = cluster(
        node("n1"),
        node("n2"),
        storage_class("fast"),
        local_class(),
        volume("pv-n1", "local", on="n1"),
        volume("pv-n2", "local", on="n2"),
        claim("data", "local"),
        claim("log", "fast"),
    )
    assert plan_on(state, 1, "log", "data") == BindingPlan(
        "n2",
        (("pv-n2", ClaimReference(ClaimKey("default", "data"), "default/data")),),
        (ClaimKey("default", "log"),),
    )


def test_reserved_bindings_are_released_on_undo():
    state = cluster(node("n1"), storage_class("fast"), claim("log", "fast"))
    storage = ClusterStorage.of(state)
    mark = state.mark()
    storage.reserve(plan_on(state, 0, "log"))
    assert storage.assumed.node_by_claim == {ClaimKey("default", "log"): "n1"}
    state.undo_to(mark)
    assert (storage.assumed.claim_by_volume, storage.assumed.node_by_claim) == ({}, {})
