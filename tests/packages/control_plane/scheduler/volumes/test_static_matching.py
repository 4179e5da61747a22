"""Compares the vectorized volume search with a direct implementation that checks one volume and node at a time."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.volumes.assumed_bindings import AssumedBindings, BindingPlan, ClaimReference
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey
from kschedctl.control_plane.scheduler.volumes.static_matching import NO_VOLUME, VolumePool
from kschedctl.control_plane.scheduler.volumes.topology import NodeTopology
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import parse_label_selector
from tests.support.storage import claim, cluster, node, volume

HOSTS = ("n1", "n2", "n3")
REFERENCE = {"namespace": "default", "name": "c", "uid": "default/c"}


def nodes():
    return cluster(*(node(name) for name in HOSTS)).nodes


def find(claims, volumes, assumed=None):
    """Return, for each PVC, the name of the matching volume on each node."""
    pool = VolumePool(volumes, NodeTopology(nodes()), assumed or AssumedBindings())
    taken = []
    for wanted in claims:
        selector = wanted.spec.selector and parse_label_selector(wanted.spec.selector)
        taken.append(pool.find_matching_volume(wanted, selector, taken))
    return [[pool.volumes[p].name if p != NO_VOLUME else None for p in item] for item in taken]


def found_for(wanted, *volumes, assumed=None):
    """Return the name of the matching volume on n1."""
    return find([wanted], volumes, assumed)[0][0]


@pytest.mark.parametrize(
    ("wanted", "volumes", "expected"),
    [
        pytest.param({}, [("big", "20Gi", {}), ("small", "10Gi", {})], "small", id="the smallest that fits"),
        pytest.param({}, [("b", "10Gi", {}), ("a", "10Gi", {})], "a", id="equal sizes: by name"),
        pytest.param({}, [("a", "9Gi", {})], None, id="too small"),
        pytest.param({}, [("a", "10737418240.5", {})], "a", id="sizes are compared exactly"),
        pytest.param({"size": None}, [("a", "0", {})], "a", id="no size asked for"),
        pytest.param({}, [("a", "10Gi", {"phase": "Pending"})], None, id="not available yet"),
        pytest.param({}, [("a", "10Gi", {"phase": ""})], None, id="no phase"),
        pytest.param({}, [("a", "10Gi", {"volumeMode": "Block"})], None, id="another mode"),
        pytest.param({}, [("a", "10Gi", {"volumeMode": "Filesystem"})], "a", id="the default mode written out"),
        pytest.param({}, [("a", "10Gi", {"volumeAttributesClassName": "gold"})], None, id="attributes class"),
        pytest.param(
            {"volumeAttributesClassName": "gold"},
            [("a", "10Gi", {"volumeAttributesClassName": "gold"})],
            "a",
            id="equal attributes class",
        ),
        pytest.param({}, [("a", "10Gi", {"meta": {"deletionTimestamp": "2026-01-01"}})], None, id="deleted"),
        pytest.param({"accessModes": ["ReadWriteMany"]}, [("a", "10Gi", {})], None, id="access mode missing"),
        pytest.param(
            {"accessModes": ["ReadWriteMany"]},
            [("a", "10Gi", {"accessModes": ["ReadWriteOnce", "ReadWriteMany"]})],
            "a",
            id="modes are a subset",
        ),
        pytest.param({}, [("a", "10Gi", {"on": "n2"})], None, id="not reachable"),
        pytest.param({}, [("a", "10Gi", {"claimRef": {"name": "x"}})], None, id="for another claim"),
        pytest.param(
            {},
            [
                ("a", "10Gi", {}),
                ("b", "20Gi", {"claimRef": REFERENCE, "phase": "Pending", "accessModes": []}),
            ],
            "b",
            id="reserved: wins whatever its phase and modes",
        ),
        pytest.param(
            {},
            [("a", "10Gi", {}), ("b", "20Gi", {"claimRef": REFERENCE | {"uid": ""}})],
            "b",
            id="reserved without uid",
        ),
        pytest.param(
            {},
            [("a", "10Gi", {}), ("b", "20Gi", {"claimRef": REFERENCE | {"uid": "old"}})],
            "a",
            id="reserved for an earlier claim of that name",
        ),
        pytest.param(
            {},
            [("a", "10Gi", {}), ("b", "20Gi", {"claimRef": REFERENCE, "on": "n2"})],
            None,
            id="reserved but unreachable: no other is taken",
        ),
        pytest.param(
            {},
            [("a", "10Gi", {}), ("b", "5Gi", {"claimRef": REFERENCE})],
            "a",
            id="reserved but too small: skipped",
        ),
    ],
)
def test_smallest_matching_pv_is_chosen_unless_one_is_prebound(wanted, volumes, expected):
    made = [volume(name, size=size, **more) for name, size, more in volumes]
    assert found_for(claim("c", **wanted), *made) == expected


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        pytest.param({}, "a", id="empty selects all"),
        pytest.param({"matchLabels": {"tier": "x"}}, "b", id="by label"),
        pytest.param({"matchLabels": {"tier": "y"}}, None, id="none"),
    ],
)
def test_pvc_selector_filters_pvs_by_label(selector, expected):
    wanted = claim("c", selector=selector)
    assert wanted.spec.selector == msgspec.convert(selector, LabelSelector)
    assert found_for(wanted, volume("a"), volume("b", labels={"tier": "x"})) == expected


def test_each_node_gets_its_own_local_volume():
    local = [volume(f"pv-{host}", on=host) for host in HOSTS]
    assert find([claim("c")], local) == [["pv-n1", "pv-n2", "pv-n3"]]


def test_pvc_mounted_twice_is_matched_to_two_pvs():
    shared = [volume("a"), volume("b", size="20Gi"), volume("c", on="n2")]
    wanted = claim("c")
    assert find([wanted, wanted], shared) == [["a", "a", "a"], ["b", "c", "b"]]


def test_pvc_mounted_twice_uses_its_prebound_pv_only_once():
    shared = [volume("a", claimRef=REFERENCE), volume("b")]
    wanted = claim("c")
    assert find([wanted, wanted], shared) == [["a"] * 3, ["b"] * 3]


def test_an_assumed_binding_reserves_the_volume():
    assumed = AssumedBindings()
    assumed.commit(BindingPlan("n1", (("a", ClaimReference(ClaimKey("default", "c"), "default/c")),)))
    volumes = [volume("a"), volume("b")]
    assert found_for(claim("c"), *volumes, assumed=assumed) == "a"
    assert found_for(claim("d"), *volumes, assumed=assumed) == "b"


def test_each_non_matching_pv_is_listed_under_one_reason():
    pool = VolumePool(
        [
            volume("far", on="n2"),
            volume("taken", claimRef={"name": "x"}),
            volume("small", size="1Gi"),
            volume("pending", phase="Pending"),
            volume("block", volumeMode="Block"),
        ],
        NodeTopology(nodes()),
        AssumedBindings(),
    )
    assert pool.mismatches_by_reason(claim("c"), 0) == {
        "not reachable": ["far"],
        "Released, with its old claimRef": [],
        "bound to another PVC": ["taken"],
        "too small": ["small"],
        "not available": ["pending"],
        "not matching the PVC's selector": [],
        "with another access mode, volume mode or attributes class": ["block"],
    }
    selecting = claim("c", selector={"matchLabels": {"role": "slave"}})
    assert pool.mismatches_by_reason(selecting, 0)["not matching the PVC's selector role=slave"] == [
        "block",
        "far",
    ]


def rules(claims, volumes, host):
    """Match a PV for one node, step by step, like upstream `FindMatchingVolume`."""
    chosen = []
    for wanted in claims:
        best = None
        for pv in sorted(volumes, key=lambda v: v.name):
            ref = pv.spec.claim_ref
            spec = pv.spec
            mine = ref is not None and ref.name == wanted.name
            if pv.name in chosen or (ref is not None and not mine):
                continue
            size = parse_quantity(spec.capacity["storage"])
            if size < parse_quantity(wanted.spec.resources.requests["storage"]):
                continue
            if (spec.volume_mode or "Filesystem") != (wanted.spec.volume_mode or "Filesystem"):
                continue
            terms = spec.node_affinity and spec.node_affinity.required.node_selector_terms
            reachable = not terms or host in terms[0].match_expressions[0].values
            if mine:
                best = pv if reachable else None
                break
            if pv.status.phase != "Available" or not reachable:
                continue
            if not set(wanted.spec.access_modes) <= set(spec.access_modes):
                continue
            if best is None or size < parse_quantity(best.spec.capacity["storage"]):
                best = pv
        chosen.append(best.name if best else None)
    return chosen


MODES = st.sampled_from([["ReadWriteOnce"], ["ReadWriteOnce", "ReadOnlyMany"], ["ReadOnlyMany"]])
BLOCK = st.sampled_from([{}, {"volumeMode": "Block"}, {"volumeMode": "Filesystem"}])
SIZES = st.sampled_from(["1Gi", "2Gi", "3Gi"])


@st.composite
def volumes_(draw):
    made = []
    for i in range(draw(st.integers(0, 7))):
        extra = draw(BLOCK) | {"accessModes": draw(MODES)}
        # kube-scheduler picks at random if two volumes are reserved for one PVC, so reserve at most one.
        if (owner := draw(st.sampled_from(["", "", "", "c0", "c1", "x"]))) and all(
            v.spec.claim_ref is None or v.spec.claim_ref.name != owner for v in made
        ):
            extra["claimRef"] = {"namespace": "default", "name": owner, "uid": ""}
        phase = draw(st.sampled_from(["Available", "Available", "Bound"]))
        made.append(volume(f"pv{i}", size=draw(SIZES), on=draw(st.sampled_from(["", *HOSTS])), phase=phase, **extra))
    return made


@st.composite
def claims_(draw):
    names = draw(st.lists(st.sampled_from(["c0", "c1", "c2"]), min_size=1, max_size=3))
    kinds = {name: (draw(SIZES), draw(BLOCK) | {"accessModes": draw(MODES)}) for name in sorted(set(names))}
    return [claim(name, size=kinds[name][0], **kinds[name][1]) for name in names]


@given(claims_(), volumes_())
def test_vectorized_pv_matching_equals_upstream_on_every_node(claims, volumes):
    result = find(claims, volumes)
    assert [list(column) for column in zip(*result, strict=True)] == [rules(claims, volumes, host) for host in HOSTS]
