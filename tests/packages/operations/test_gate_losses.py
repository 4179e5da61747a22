"""A gate's last guard fails for what the change loses, whoever owns it, and for nothing that the author meant."""

import json
import re

import pytest

from tests.support import cli, own_formats
from tests.support import manifests as m
from tests.support.cases import annotated, labeled, patched
from tests.support.check_clusters import app, running
from tests.support.crowded_clusters import csi_node
from tests.support.gitops import helm_release, kustomization
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SHOP = m.manifest("v1", "Namespace", "shop")
OTHER = m.manifest("v1", "Namespace", "other")
CLUSTER = [m.node("a1"), csi_node("a1", 20), m.storage_class(), m.pdb("nothing", maxUnavailable=1), SHOP, OTHER]
CLUSTER += running(m.workload("Deployment", "idle", m.pod_spec(1), "other", replicas=1), "a1")
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", "shop", spec=m.CLAIM_SPEC)
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
CLASSES = [m.priority_class("urgent", 1000), m.priority_class("filler", -1)]


def gate(live, base, head, *options, fixes=False, cluster=CLUSTER):
    write_list("cluster.json", [*cluster, *live])
    write_list("head.json", [OTHER, *head])
    arguments = ["gate", "-f", "head.json", "-c", "cluster.json", *options, "-o", "json"]
    if base is not None:
        write_list("base.json", [OTHER, *base])
        arguments += ["--base", "base.json"]
    return cli.run(*arguments, *([] if fixes else ["--no-fixes"]), exit_codes=cli.ANY_VERDICT).report


def outcome(report):
    """Return the verdict, and the objects whose loss counts."""
    losses = (each for each in report["findings"] if each["code"] in ("lost-by-change", "volume-deleted"))
    counted = (each for each in losses if each["weight"] != "note" and not each["accepted"])
    return report["verdict"], sorted(obj["name"] for each in counted for obj in each["objects"])


def with_priority(name, value):
    return {"priorityClassName": name, "priority": value}


TRAINER = [*CLASSES, *app("trainer", "", cpu=2500, pod=MOUNT | with_priority("urgent", 1000))]
WEB = app("web", "a1", "a1", "a1", cpu=1200)
BARE = m.pod("debug", m.pod_spec(3600, nodeName="a1")) | {"status": {"phase": "Running"}}
VICTIMS = {
    "Deployment": (WEB, ("no", ["web"])),
    "StatefulSet": (running(m.stateful_set("db", 2, m.pod_spec(1800)), "a1", "a1"), ("no", ["db"])),
    "bare pod": ([BARE], ("no", ["debug"])),
    "filler": (app("filler", "a1", cpu=3600, pod=with_priority("filler", -1)), ("yes", [])),
    "runs again": ([*WEB, m.node("b1", cpu=2400), csi_node("b1", 20)], ("yes", [])),
}


@pytest.mark.parametrize(("base", "options"), [([], ()), (None, ("--only-new",)), (None, ())])
@pytest.mark.parametrize(("victims", "expected"), VICTIMS.values(), ids=VICTIMS)
@pytest.mark.rotates("base", "options")
def test_unblocked_pod_may_not_displace_others(victims, expected, base, options):
    assert outcome(gate([*TRAINER, *victims], base, [CLAIM], *options)) == expected


def test_preemption_that_happens_anyway_is_no_loss():
    unrelated = patched(CLAIM, metadata={"name": "unused"})

    assert outcome(gate([*TRAINER, *WEB, CLAIM], [], [unrelated])) == ("yes", [])


@pytest.mark.parametrize(
    ("expectations", "verdict"),
    [({"noPreemption": False}, "yes"), ({"schedulable": False}, "yes"), ({"maxPending": 5}, "no")],
)
def test_only_a_stated_waiver_turns_the_guard_off(expectations, verdict, in_tmp_path):
    (in_tmp_path / "scenario.json").write_text(json.dumps(own_formats.scenario(expectations)))

    assert gate([*TRAINER, *WEB], [], [CLAIM], "scenario.json")["verdict"] == verdict


def test_first_fix_keeps_the_victims():
    report = gate([*TRAINER, *WEB], [], [CLAIM], fixes=True)

    assert (report["fixes"][0]["proof"], report["fixes"][0]["kinds"]) == ("passes", ["new-node"])


def test_loss_in_another_order_is_a_doubt():
    """The preemptor fits on either node. Its victim runs again only if it is the smaller one."""
    live = [*CLASSES, m.node("b1"), csi_node("b1", 20)]
    live += [*app("trainer", "", cpu=2500, pod=MOUNT | with_priority("urgent", 1000))]
    live += [*app("small", "a1", cpu=1600), *app("large", "b1", cpu=2000, pod={"nodeSelector": {m.HOSTNAME: "b1"}})]

    assert gate(live, [], [CLAIM])["verdict"] == "unknown"


def bound(claim, policy="Delete"):
    name = claim["metadata"]["name"]
    live = patched(claim, metadata={"uid": name}, spec={"volumeName": f"pvc-{name}"}, status={"phase": "Bound"})
    volume = patched(m.zonal_volume(live, "a"), spec={"persistentVolumeReclaimPolicy": policy})
    return [annotated(live, {"pv.kubernetes.io/bind-completed": "yes"}), volume]


def owned(obj, kind, name):
    return patched(obj, metadata={"ownerReferences": [{"apiVersion": "example.com/v1", "kind": kind, "name": name}]})


DATABASE = m.manifest("example.com/v1", "Database", "orders", "shop")
STORE = m.stateful_set("db", 0, m.pod_spec(100), zonal=True)
FROM_CHART = annotated(CLAIM, {"meta.helm.sh/release-name": "api"})
IN_NAMESPACE = {
    "undeclared PVC": (bound(CLAIM), [], ("no", ["data"])),
    "declared PVC": (bound(CLAIM), [CLAIM], ("yes", [])),
    "namesake elsewhere": (bound(CLAIM), [patched(CLAIM, metadata={"namespace": "other"})], ("no", ["data"])),
    "retained volume": (bound(CLAIM, "Retain"), [], ("yes", [])),
    "left by a scale-down": (bound(patched(CLAIM, metadata={"name": "data-db-7"})), [STORE], ("yes", [])),
    "of a declared resource": (bound(owned(CLAIM, "Database", "orders")), [DATABASE], ("yes", [])),
    "of an undeclared resource": (bound(owned(CLAIM, "Database", "users")), [DATABASE], ("unknown", ["data"])),
    "of a removed HelmRelease": (bound(FROM_CHART), [helm_release()], ("yes", [])),
    "undeclared workload": (WEB, [], ("no", ["web"])),
    "declared workload": (WEB, WEB[:1], ("yes", [])),
    "workload without pods": (app("web"), [], ("yes", [])),
    "bare pod": ([BARE], [], ("yes", [])),
}


@pytest.mark.parametrize(("live", "declared", "expected"), IN_NAMESPACE.values(), ids=IN_NAMESPACE)
def test_namespace_may_take_only_what_the_base_has_made(live, declared, expected):
    assert outcome(gate(live, [SHOP, *declared], [])) == expected


def test_input_without_namespaces_loses_the_same():
    cluster = [obj for obj in CLUSTER if obj["kind"] != "Namespace"]

    assert outcome(gate([*WEB, *bound(CLAIM)], [SHOP], [], cluster=cluster)) == ("no", ["data", "web"])


def test_bundle_that_stays_still_wants_its_objects():
    owner = kustomization("ledger")
    live = [labeled(WEB[0], {"kustomize.toolkit.fluxcd.io/name": "ledger"}), *WEB[1:]]

    assert outcome(gate(live, [SHOP, owner], [owner])) == ("no", ["web"])


def test_definition_does_not_take_a_neighbors_resource_unnoticed():
    spec = {"group": "example.com", "names": {"kind": "Database", "plural": "databases"}}
    definition = m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "databases.example.com", spec=spec)
    own, foreign = (
        bound(owned(patched(CLAIM, metadata={"name": name}), "Database", name)) for name in ("orders", "users")
    )

    assert outcome(gate(own, [definition, DATABASE], [])) == ("yes", [])
    assert outcome(gate([*own, *foreign], [definition, DATABASE], [])) == ("unknown", ["users", "users"])


def test_each_loss_is_accepted_by_itself():
    live = [*WEB, *app("ledger", "a1", cpu=100), *bound(CLAIM)]
    values = [value for each in gate(live, [SHOP], [])["findings"] for value in each["allowValues"]]

    def verdict(accepted):
        return gate(live, [SHOP], [], *(f"--allow-caveat={value}" for value in accepted))["verdict"]

    assert len(values) == 3
    assert verdict(values) == "yes"
    assert {verdict(set(values) - {value}) for value in values} == {"no"}


def test_deleted_namespace_takes_its_pods():
    report = cli.ask_json("simulate --no-fixes --delete namespace/shop", [*CLUSTER, *WEB]).report

    assert [each["workload"] for each in report["removed"]] == ["shop/Deployment/web"] * 3


@pytest.mark.parametrize("output", ["table", "markdown"])
@pytest.mark.parametrize("fixes", [(), ("--no-fixes",)])
@pytest.mark.rotates("output")
def test_report_says_how_to_accept_displaced_pods(fixes, output):
    gate([*TRAINER, *WEB], [], [CLAIM])
    command = ("gate", "-f", "head.json", "--base", "base.json", "-c", "cluster.json", "-o", output, *fixes)

    (value,) = re.findall(r"--allow-caveat (lost-by-change=[\w/]+)", cli.run(*command).text)

    assert value == "lost-by-change=shop/Deployment/web"
    assert cli.run(*command, "--allow-caveat", value).exit_code == 0
