"""A fix that can hurt a workload says so, and is not the first if a harmless one works."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import app
from tests.support.report_fixes import question_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ARCH = "kubernetes.io/arch"


def entry_kinds(fix):
    return {kind for change in fix["changes"] for kind in change["entry"]}


def node(name, architecture="amd64", taint=None):
    labels = {ARCH: architecture, "pool": name[0]}
    return patched(labeled(m.node(name), labels), spec={"taints": [taint | {"effect": "NoSchedule"}] if taint else []})


@pytest.mark.parametrize(
    ("other_node", "harm"),
    [
        (node("b1", "arm64", {"key": ARCH, "value": "arm64"}), "architecture"),
        (node("b1", taint={"key": "team", "value": "data"}), "reserved-nodes"),
    ],
    ids=["architecture", "reserved"],
)
def test_new_node_comes_before_a_move_to_other_nodes(other_node, harm):
    report = Case("check", [node("a1"), other_node, *app("web", "a1")]).run().report
    tolerating = [fix for fix in report["fixes"] if "toleration" in fix["kinds"]]

    assert entry_kinds(report["fixes"][0]) == {"add-node"}
    assert [fix["harms"] for fix in tolerating] == [[harm]]


def local_storage(*volumes):
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    terms = [{"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["c1"]}]}]
    spec = common | {"capacity": {"storage": "9Gi"}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    return [
        m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner", "metadata": {"name": "local"}},
        s.pvc("data", **common, resources={"requests": {"storage": "5Gi"}}),
        *(m.manifest("v1", "PersistentVolume", name, spec=spec) for name in volumes),
    ]


@pytest.mark.parametrize(("volumes", "kind"), [(["disk"], "toleration"), ([], "new-volume")])
def test_empty_volume_is_neither_safe_nor_ahead_of_the_pods_own(volumes, kind):
    cluster = [m.node("a1"), m.node("c1", tainted=True), *local_storage(*volumes)]
    report = Case("gate", cluster, [m.deployment("web", 1, s.with_pvc("data"))]).run().report

    assert (question_fixes(report["scenarios"][0])[0]["kinds"][0], report["fixes"][0]["risk"]) == (
        kind,
        "trade-off",
    )


def test_wider_limit_range_is_not_safe():
    limits = [{"type": "Container", "max": {"cpu": "1"}}]
    spec = m.pod_spec(2000)
    spec["containers"][0]["resources"]["limits"] = {"cpu": "2"}
    cluster = [m.node("a1"), m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": limits})]
    (fix,) = Case("gate", cluster, [m.deployment("web", 1, spec)]).run().report["fixes"]

    assert (fix["changes"][0]["object"]["kind"], fix["risk"], fix["harms"]) == ("LimitRange", "trade-off", ["policy"])


def test_large_pod_gets_one_reserved_node_where_others_would_take_several():
    names = [f"a{index}" for index in range(8)]
    cluster = [*map(m.node, names), *app("api", *names, cpu=1500)]
    release = [m.deployment("batch", 3, m.pod_spec(500)), m.deployment("large", 1, m.pod_spec(3900))]
    case = Case("gate", cluster, release)
    reserved, ordinary = case.run("--save-fix", "fix.yaml").report["fixes"][:2]

    def node_count(fix):
        return sum(change["entry"].get("add-node", {}).get("count", 0) for change in fix["changes"])

    assert (entry_kinds(reserved), node_count(reserved), reserved["proof"]) == ({"add-node", "taint"}, 1, "passes")
    assert node_count(ordinary) > 2
    assert case.run("--changes", "fix.yaml").report["verdict"] != "no"


@pytest.mark.parametrize(("volume_count", "is_hopeless"), [(3, True), (2, False)])
def test_no_equal_node_is_advised_for_more_volumes_than_one_attaches(volume_count, is_hopeless):
    def stateful_set(name, count):
        claims = [{"metadata": {"name": f"d{index}"}, "spec": m.CLAIM_SPEC} for index in range(count)]
        return m.stateful_set(name, 2, m.pod_spec(100), volumeClaimTemplates=claims)

    storage_class = m.storage_class()
    driver = {
        "name": storage_class["provisioner"],
        "nodeID": "a1",
        "allocatable": {"count": 2},
        "topologyKeys": [m.ZONE],
    }
    csi_node = m.manifest("storage.k8s.io/v1", "CSINode", "a1", spec={"drivers": [driver]})
    case = Case("simulate", [m.node("a1"), csi_node, storage_class], [stateful_set("db", volume_count)])
    cause = case.report()["pending"][0]["cause"]

    assert (cause["code"], cause["nextStep"].startswith("Add a node")) == ("VolumeAttachLimit", not is_hopeless)


def outline(report):
    return [(*fix["kinds"], *fix["harms"]) for fix in report["fixes"]]


@pytest.mark.parametrize("command", ["gate", "explain"])
@pytest.mark.parametrize(("label", "fixes"), [("index", []), ("backup", [("new-volume", "data")])])
def test_no_empty_volume_stands_in_for_a_selected_one(command, label, fixes):
    storage_class, claim, volume = local_storage("disk")
    claim = patched(claim, spec={"selector": {"matchLabels": {"use": "index"}}})
    cluster = [m.node("a1"), storage_class, m.storage_class(), claim, labeled(volume, {"use": label})]

    assert outline(Case(command, cluster, [m.deployment("web", 1, s.with_pvc("data"))]).run().report) == fixes


def test_mounted_pvc_is_not_turned_into_a_block_device():
    *others, volume = local_storage("disk")
    cluster = [m.node("c1"), *others, patched(volume, spec={"volumeMode": "Block"})]

    assert outline(Case("gate", cluster, [m.deployment("web", 1, s.with_pvc("data"))]).run().report) == [
        ("new-volume", "data")
    ]


def test_meeting_a_limit_range_comes_before_weakening_it():
    limits = [{"type": "Container", "maxLimitRequestRatio": {"cpu": "4"}}]
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"]["limits"] = {"cpu": "2"}
    cluster = [m.node("a1"), m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": limits})]
    report = Case("gate", cluster, [m.deployment("web", 1, spec)]).run().report

    assert outline(report) == [("request",), ("quota", "policy")]
    assert report["fixes"][0]["changes"][0]["patch"][0]["value"] == "500m"


def test_higher_quota_is_not_safe():
    quota = m.manifest("v1", "ResourceQuota", "team", m.NAMESPACE, spec={"hard": {"pods": "1"}})
    (fix,) = Case("gate", [m.node("a1"), quota], [m.deployment("web", 2, m.pod_spec(100))]).run().report["fixes"]

    assert (fix["risk"], fix["harms"]) == ("trade-off", ["budget"])


def test_taking_replicas_from_another_workload_comes_after_a_node():
    cluster = [m.node("a1"), *app("batch", "a1", "a1", "a1", cpu=1300)]
    fixes = outline(Case("explain --suggest", cluster, [m.deployment("web", 1, m.pod_spec(1000))]).run().report)

    assert fixes[0] == ("new-node",)
    assert ("scale-down", "replicas") in fixes


@pytest.mark.parametrize(("key", "fixes"), [("maintenance", []), ("team", [("toleration",)])])
def test_no_pod_is_sent_to_nodes_under_maintenance(key, fixes):
    case = Case("gate", [node("a1", taint={"key": key})], [m.deployment("web", 1, m.pod_spec(100))])

    assert outline(case.run().report) == fixes


@pytest.mark.parametrize("command", ["gate", "explain"])
@pytest.mark.parametrize(("reserved_for", "is_offered"), [("data", False), ("logs", True)])
def test_no_fix_parts_a_pvc_from_the_volume_that_is_reserved_for_it(command, reserved_for, is_offered):
    *others, volume = local_storage("disk")
    volume = patched(volume, spec={"claimRef": {"namespace": m.NAMESPACE, "name": reserved_for, "uid": "earlier"}})
    case = Case(
        command, [m.node("a1"), m.storage_class(), *others, volume], [m.deployment("web", 1, s.with_pvc("data"))]
    )

    assert bool(case.run().report["fixes"]) == is_offered


def bound_in_zone(zone):
    storage_class, claim, volume = local_storage("disk")
    terms = [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": [zone]}]}]
    fields = {
        "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        "claimRef": {"namespace": m.NAMESPACE, "name": "data"},
    }
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = patched(claim, metadata=bound, spec={"volumeName": "disk"}) | {"status": {"phase": "Bound"}}
    pooled = labeled(m.node("a1", "eu-west-1a"), {"eks.amazonaws.com/nodegroup": "main"})
    cluster = [pooled, storage_class, claim, patched(volume, spec=fields)]
    return Case("gate", cluster, [m.deployment("web", 1, s.with_pvc("data"))]).run().report


@pytest.mark.parametrize(("zone", "fixes"), [("eu-west-1b", [("new-node",)]), ("eu-west-2a", []), ("ap-south-1b", [])])
def test_pool_gets_no_node_in_another_region(zone, fixes):
    assert outline(bound_in_zone(zone)) == fixes


def test_no_command_deletes_a_bound_volume():
    (change,) = bound_in_zone("eu-wst-1a")["fixes"][0]["changes"]

    assert (change["object"]["kind"], change["commands"]) == ("PersistentVolume", [])


def test_released_volume_of_an_earlier_pvc_holds_back_no_other_fix():
    *others, old = local_storage("disk", "old")
    old = patched(old, spec={"claimRef": {"namespace": m.NAMESPACE, "name": "data", "uid": "earlier"}})
    cluster = [m.node("c1", tainted=True), *others, old | {"status": {"phase": "Released"}}]

    assert outline(Case("gate", cluster, [m.deployment("web", 1, s.with_pvc("data"))]).run().report) == [
        ("toleration",)
    ]


@pytest.mark.parametrize("volumes", [[], ["disk"]])
def test_shared_claim_is_not_tied_to_one_node(volumes):
    storage_class, claim, *others = local_storage(*volumes)
    cluster = [m.node("c1"), storage_class, patched(claim, spec={"accessModes": ["ReadWriteMany"]}), *others]

    assert Case("gate", cluster, [m.deployment("web", 2, s.with_pvc("data"))]).run().report["fixes"] == []


@pytest.mark.parametrize("users", [[], ["c1"]])
def test_unused_pvc_with_the_name_of_the_volume_comes_before_an_empty_one(users):
    def mounting(name):
        return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]}

    cluster = [m.node("c1"), m.storage_class(), *local_storage("disk"), *app("other", *users, pod=mounting("data"))]
    report = Case("gate", cluster, [m.deployment("web", 1, m.pod_spec(100, **mounting("legacy")))]).run().report

    assert (("setting",) in outline(report)[:1]) == (not users)


def test_dropping_a_selector_of_a_runtime_class_weakens_a_policy():
    runtime_class = m.manifest("node.k8s.io/v1", "RuntimeClass", "edge", handler="runc")
    runtime_class["scheduling"] = {"nodeSelector": {"certified": "fips"}}
    cluster = [m.node("a1"), m.node("a2"), runtime_class, *app("web", "a1", pod={"runtimeClassName": "edge"})]

    assert Case("drain a1", cluster).run().report["fixes"][0]["harms"] == ["policy"]


@pytest.mark.parametrize(
    ("key", "own_value", "other_value", "is_offered"), [("pool", "b", "c", True), (ARCH, "arm64", "amd64", False)]
)
def test_users_of_one_local_volume_are_joined_only_on_the_same_platform(key, own_value, other_value, is_offered):
    def selecting(value):
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
        return {"volumes": [volume], "nodeSelector": {key: value}}

    storage_class, claim, volume = local_storage("disk")
    binding = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = patched(claim, metadata=binding, spec={"volumeName": "disk"}, status={"phase": "Bound"})
    cluster = [node("b1", "arm64"), node("c1"), storage_class, claim, volume]
    cluster += app("db", "c1", pod=selecting(other_value))
    report = Case("gate", cluster, [m.deployment("web", 1, m.pod_spec(100, **selecting(own_value)))]).run().report

    assert any(fix["kinds"] == ["selector-relax"] for fix in report["fixes"]) == is_offered


@pytest.mark.parametrize(("volume_mode", "claim_mode"), [("Block", "Filesystem"), ("Filesystem", "Block")])
def test_only_a_block_volume_may_be_recreated_with_a_file_system(volume_mode, claim_mode):
    storage_class, claim, volume = local_storage("disk")
    claim = patched(claim, spec={"volumeMode": claim_mode})
    cluster = [m.node("c1"), storage_class, claim, patched(volume, spec={"volumeMode": volume_mode})]

    (blocked,) = Case("simulate", cluster, [m.deployment("web", 1, s.with_pvc("data"))]).report()["blocked"]

    assert ("Retain" in blocked["cause"]["nextStep"]) == (volume_mode == "Block")
