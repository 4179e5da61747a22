"""A fix that can hurt a workload, or hide the fault, is not the first if a harmless one works."""

import msgspec
import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.change_commands import commands_of_step
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.node import Taint
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.reports.diagnostic.fix_steps import step_of_fix
from kschedctl.reports.fixes.model import FixReport, FixStep
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Cordon, LabelNodes, TaintNodes
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.writers.report_kinds import REPORT_KINDS
from tests.gallery import causes
from tests.gallery.clusters import A1, B1, ask
from tests.support import block_cases, cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, container, job, labeled, parsed, patched, web
from tests.support.check_clusters import app, nodes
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
    assert reserved["steps"][0]["commands"] == [
        "kubectl taint nodes -l dedicated=large dedicated=large:PreferNoSchedule"
    ]
    assert node_count(ordinary) > 2
    assert case.run("--changes", "fix.yaml").report["verdict"] != "no"


@pytest.mark.parametrize(("target", "words"), [("n1", "n1"), ("pool=web", "-l pool=web")])
@pytest.mark.parametrize(
    ("change", "arguments"),
    [(Cordon, [False]), (LabelNodes, ["a", "b"]), (TaintNodes, [Taint(key="a", effect="NoSchedule")])],
)
def test_command_takes_a_selector_of_nodes_for_no_name(change, arguments, target, words):
    step = ChangeStep(FixKind.SETTING, changes=(change(target, *arguments),))

    ((command,),) = commands_of_step(step, Definitions(ManifestSet(), Store([])))

    assert f" {words} " in f"{command} "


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


def fix_kinds(case):
    return {step["kind"] for fix in case.run().report["fixes"] for step in fix["steps"]}


def test_daemon_set_does_not_preempt_a_pod_that_cannot_return():
    assert "priority" not in fix_kinds(causes.CASES["DaemonSetRejection"])


def test_scale_up_is_not_blamed_for_an_unready_replica():
    assert fix_kinds(block_cases.scaled_database(False)) == set()


@pytest.mark.parametrize(("key", "is_removed"), [("gpu", False), ("setup", True)])
def test_accelerator_taint_is_not_left_over(key, is_removed):
    tainted = patched(B1, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})
    case = ask("gate", [web(1, 3001)], app("web", "a1", cpu=3000), nodes=[A1, tainted])
    assert ("taint" in fix_kinds(case)) == is_removed


def test_new_node_precedes_deleting_a_deadlocked_job():
    data = causes.spark_drivers().run().report["items"][0]
    kind = REPORT_KINDS[data["kind"]]
    first, second, *_ = kind.document(msgspec.convert(data, kind.type())).diagnostic.steps
    assert first.proof
    assert second.actions[0].instruction.startswith("Delete")
    assert not second.actions[0].commands


@pytest.mark.parametrize(
    ("command", "start"), [("printf %s '{}' | kubectl create -f -", "Run"), ("kubectl delete pod db-0", "Apply")]
)
def test_new_object_precedes_the_manifest_that_uses_it(command, start):
    step = FixStep(
        kind="priority", text="", subject="", risk="safe", consequence="", commands=[], further_commands=[command]
    )
    fix = FixReport(text="", proof="passes", risk="safe", helps=[], changes=[], steps=[step])
    assert step_of_fix(fix).actions[0].price[0].startswith(start)


@pytest.mark.parametrize(
    ("storage_class", "flag"), [(m.CLAIM_SPEC["storageClassName"], "--wait=false"), ("other", "--timeout=30s")]
)
def test_replacing_a_stateful_sets_pvc_does_not_hang(storage_class, flag):
    database = m.stateful_set("db", 1, s.SPEC, zonal=True)
    namespace = database["metadata"]["namespace"]
    claim = patched(
        m.manifest("v1", "PersistentVolumeClaim", "data-db-0"),
        metadata={"namespace": namespace},
        spec=m.CLAIM_SPEC | {"storageClassName": "retired"},
    )
    definitions = Definitions(ManifestSet(), Store(parsed(database, claim, s.unschedulable("db-0", database))))
    change = JsonPatch(
        f"{namespace}/PersistentVolumeClaim/data-db-0", [add_op(storage_class, "spec", "storageClassName")]
    )
    (commands,) = commands_of_step(ChangeStep(FixKind.STORAGE_CLASS, changes=(change,)), definitions)
    assert flag in commands[0]


def test_explain_promises_no_node_after_a_futile_scale_up():
    assert '"fits-with-new-nodes"' not in Case("explain", causes.small_new_node().files["cluster"]).run().stdout


ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}


def report_of(command, cluster, release=(), **files):
    return cli.ask_json(command, cluster, release, exit_codes=cli.ANY_VERDICT, **files).report


@pytest.mark.usefixtures("certain_answers")
@pytest.mark.parametrize(("strategy", "limit"), [({}, "1500m"), ({"type": "Recreate"}, "1")])
def test_raised_quota_lets_the_next_rollout_start(strategy, limit):
    web = app("web", "a1", strategy=strategy)
    cluster = [*nodes(), *web, *app("cart", "a2", strategy=strategy)]
    old, cut, raised = (m.quota({"requests.cpu": amount}) for amount in ("2", "700m", limit))

    fix = report_of("gate --base base.json", [*cluster, old], [cut], base=[old])["fixes"][0]

    assert [operation["value"] for change in fix["changes"] for operation in change["patch"]] == [limit]
    new_image = patched(web[0], spec={"template": {"spec": container(image="web:2")}})
    assert report_of("gate --no-fixes", [*cluster, raised], [new_image])["verdict"] == "yes"


@pytest.mark.usefixtures("certain_answers")
def test_job_loses_the_label_that_repels_it_before_another_workload_restarts():
    term = {"topologyKey": m.HOSTNAME, "labelSelector": {"matchLabels": {"role": "controller"}}}
    repelling = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
    task = patched(job(pod=ON_A1), spec={"template": {"metadata": {"labels": {"role": "controller"}}}})

    fix = report_of("gate", [*nodes(), *app("controller", "a1", pod=repelling)], [task])["fixes"][0]

    assert (fix["proof"], [change["object"]["name"] for change in fix["changes"]]) == ("passes", ["task"])


@pytest.mark.usefixtures("certain_answers")
@pytest.mark.parametrize(("strategy", "is_outage"), [({}, False), ({"type": "Recreate"}, True)])
def test_cut_of_a_neighbor_names_its_outage(strategy, is_outage):
    cluster = [*nodes(), *app("wiki", "a1", cpu=2500, pod=ON_A1, strategy=strategy), *app("web", "a1", "a2", cpu=1200)]

    step = report_of("explain", cluster, [job(pod=ON_A1)])["blocked"][0]["cause"]["nextStep"]

    assert "shop/wiki" in step
    assert ("is down" in step) == is_outage


LOSS = "At the cost of any sandbox"


def fix_texts(command, class_name="kata", **class_fields):
    kata = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="kata", **class_fields)
    cluster = [m.node("a1"), kata, *app("web", "a1", cpu=1900)]
    report = Case(command, cluster, [web(1, 1900, runtimeClassName=class_name)]).run().report
    assert report["verdict"] == "no"
    return [fix["text"] for part in (report, *report.get("items", ())) for fix in part.get("fixes", ())]


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize("overhead", ["250m", "3900m"])
def test_runtime_class_is_not_dropped_first_to_save_overhead(command, overhead):
    texts = fix_texts(command, overhead={"podFixed": {"cpu": overhead}})
    assert not any("runtimeClassName" in text for text in texts[:1])
    assert all(text.startswith(LOSS) for text in texts if "runtimeClassName" in text)


def test_dropping_a_runtime_class_without_nodes_states_the_loss():
    texts = fix_texts("gate", scheduling={"nodeSelector": {"isolation": "strong"}})
    (removal,) = (text for text in texts if "runtimeClassName" in text)
    assert removal.startswith(LOSS)


def test_correcting_a_misspelled_runtime_class_loses_nothing():
    assert not fix_texts("gate", "katta")[0].startswith(LOSS)
