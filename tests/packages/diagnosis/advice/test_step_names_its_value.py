"""A step names the value that was meant if the input shows it. Without such evidence, none is guessed."""

import json
from pathlib import Path

import pytest

from kschedctl.diagnosis.advice.kubectl import for_all_nodes
from kschedctl.objects.text.similar_names import is_other_form
from tests.support import cli
from tests.support import kueue as k
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, container, labeled, patched, web, with_fix
from tests.support.check_clusters import app, running
from tests.support.server_cases import limit_range

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LOCAL_CLASS = m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}


def fixes_of(case):
    """Return the fixes of a failing command. The first must make it pass."""
    report = case.run("--save-fix", "fix.yaml").report
    assert report["verdict"] == "no"
    if report["fixes"]:
        assert case.run("--changes", "fix.yaml").report["verdict"] != "no"
    return report["fixes"]


def first_write(fix):
    change = fix["changes"][0]
    return change["object"]["kind"], change["patch"][-1].get("value") if change["patch"] else None


@pytest.mark.parametrize(
    ("name", "label", "selected", "write"),
    [
        ("index-disk", "legacy", "index", ("PersistentVolume", "index")),
        ("index-disk", "index", "legacy", ("PersistentVolumeClaim", "index")),
        ("billing-disk", "legacy", "index", ("PersistentVolume", None)),
        ("billing-index", "legacy", "index", ("PersistentVolume", None)),
    ],
)
def test_pvc_gets_a_pv_with_another_label_only_if_that_is_named_after_it(name, label, selected, write):
    claim = s.pvc("index", selector={"matchLabels": {"use": selected}})
    volume = m.zonal_volume(claim, "a") | {"status": {"phase": "Available"}}
    volume["metadata"] = {"name": name, "labels": {"use": label}}
    del volume["spec"]["claimRef"]
    release = [m.deployment("web", 1, s.with_pvc("index"))]

    (fix,) = fixes_of(Case("gate", [m.node("a1"), LOCAL_CLASS, claim, volume], release))

    assert first_write(fix) == write
    assert fix["steps"][0]["commands"]


def test_misspelled_storage_class_is_not_created():
    claim = s.pvc("data", storageClassName="zo-n-al")
    release = [m.deployment("web", 1, s.with_pvc("data"))]

    fixes = fixes_of(Case("gate", [m.node("a1"), m.storage_class(), claim], release))

    assert list(map(first_write, fixes)) == [("PersistentVolumeClaim", "zonal")]


@pytest.mark.parametrize(("cpu", "write"), [(500, ("Deployment", "1")), (1500, ("LimitRange", "2"))])
def test_limit_is_lowered_to_the_maximum_unless_the_request_is_higher(cpu, write):
    bounds = {"limits": [{"type": "Container", "max": {"cpu": "1"}}]}
    cluster = [m.node("a1"), m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec=bounds)]
    spec = m.pod_spec(cpu)
    spec["containers"][0]["resources"]["limits"] = {"cpu": "2"}

    assert first_write(fixes_of(Case("gate", cluster, [m.deployment("web", 1, spec)]))[0]) == write


def test_large_memory_quota_is_whole_gi():
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"]["requests"]["memory"] = "12648Mi"
    case = Case("gate", [m.node("a1"), m.quota({"requests.memory": "12Gi"})], [m.deployment("web", 1, spec)])

    assert first_write(fixes_of(case)[0]) == ("ResourceQuota", "13Gi")


def test_queue_covers_a_resource_with_what_all_pods_request():
    queue = k.cluster_queue()
    (group,) = queue["spec"]["resourceGroups"]
    del group["coveredResources"][1], group["flavors"][0]["resources"][1]
    case = Case("gate", [m.node("a1"), k.flavor(), queue, k.local_queue()], [k.job(pods=2)])

    assert first_write(fixes_of(case)[0]) == ("ClusterQueue", {"name": "memory", "nominalQuota": "256Mi"})


@pytest.mark.parametrize("is_dedicated", [True, False])
def test_selector_takes_the_value_only_of_nodes_that_are_dedicated_to_the_pods(is_dedicated):
    node = labeled(m.node("a1", tainted=is_dedicated), {"disk": "nvme"})
    release = [web(1, 100, nodeSelector={"disk": "legacy"}, tolerations=[m.POOL_TAINT])]

    assert list(map(first_write, fixes_of(Case("gate", [node], release)))) == [("Deployment", "nvme")] * is_dedicated


def test_label_loses_its_unit_if_running_pods_compare_it_as_an_integer():
    terms = [{"matchExpressions": [{"key": "generation", "operator": "Gt", "values": ["5"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    spec = m.pod_spec(100, affinity=affinity)
    deployment, replica_set = s.deployment("web", 1, spec)
    cluster = [labeled(s.node("a1"), {"generation": "6m"}), deployment, replica_set, s.pod("web-1", replica_set)]

    assert first_write(fixes_of(Case("gate", cluster, [m.deployment("web", 2, spec)]))[0]) == ("Node", "6")


@pytest.mark.parametrize(
    ("failure", "is_old_ready", "annotations", "rolls_back"),
    [
        ("ImagePullBackOff", True, {}, True),
        ("ImagePullBackOff", False, {}, False),
        ("ImagePullBackOff", True, {"meta.helm.sh/release-name": "web"}, False),
        ("CrashLoopBackOff", True, {}, False),
    ],
)
def test_rollback_goes_to_the_revision_that_runs(failure, is_old_ready, annotations, rolls_back):
    deployment, new = s.deployment("web", 1, m.pod_spec(100, image="app:2"))
    _, old = s.deployment("web", 1, m.pod_spec(100, image="app:1"))
    old["metadata"] |= {"name": "web-old", "uid": "old"}
    pods = [s.pod("web-1", old, ready=is_old_ready), s.pod("web-2", new, waiting=failure)]

    (blocked,) = Case("explain", [s.node("a1"), annotated(deployment, annotations), new, old, *pods]).report()[
        "blocked"
    ]

    (command,) = blocked["cause"]["commands"]
    assert ("get rs web-old" in command and "rollout undo deployment web" in command) is rolls_back


@pytest.mark.parametrize(
    ("arguments", "joined"),
    [(["a x=1", "b x=2", "c x=1"], ["a c x=1", "b x=2"]), (["a x=1", "b x-", "b x=1"], ["a x=1", "b x-", "b x=1"])],
)
def test_nodes_share_a_command_unless_that_reorders_their_own(arguments, joined):
    commands = for_all_nodes([f"kubectl label node {words}" for words in arguments])

    assert commands == [f"kubectl label node {words}" for words in joined]


LARGE = {"spec": {"template": {"spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": "20"}}}]}}}}


@pytest.mark.parametrize(
    ("options", "file"),
    [
        (["--changes", "large.json"], "large.json"),
        (["--strategic-patch", f"shop/deploy/web={json.dumps(LARGE)}"], "on the command line"),
    ],
)
def test_value_that_a_patch_overrides_is_not_corrected_in_the_manifest(options, file):
    Path("large.json").write_text(json.dumps([{"strategic-patch": {"object": "shop/deploy/web", "patch": LARGE}}]))
    release = [m.deployment("web", 1, m.pod_spec(200))]

    fix = cli.ask_json("gate", [m.node("a1"), *release], release, *options).report["fixes"][0]

    (step,) = fix["steps"]
    assert [edit["file"] for edit in step["edits"]] == [change["file"] for change in fix["changes"]] == [file]
    assert step["commands"] == []


@pytest.mark.parametrize(
    "policy",
    [
        limit_range(default={"cpu": "200m"}),
        limit_range(min={"cpu": "1"}),
        limit_range(max={"cpu": "200m"}),
        limit_range(default={"cpu": "2"}, maxLimitRequestRatio={"cpu": "2"}),
        m.quota({"limits.memory": "1Gi"}),
    ],
)
def test_workload_that_only_a_change_adds_gets_no_patch(policy):
    Path("added.json").write_text(json.dumps([{"add-object": m.deployment("web", 1, m.pod_spec(500))}]))

    result = cli.ask_json("simulate", [m.node("a1"), policy], (), "--changes", "added.json")

    assert (result.report["verdict"], result.stderr) == ("no", "")
    assert "Deployment" not in [first_write(fix)[0] for fix in result.report["fixes"]]


NODES = [m.node("a1"), m.node("a2")]
AUTOMATIC = [
    m.manifest("v1", "ServiceAccount", "default", m.NAMESPACE),
    m.manifest("v1", "ConfigMap", "kube-root-ca.crt", m.NAMESPACE),
]
REFERENCES = {
    "ServiceAccount": lambda name: {"serviceAccountName": name},
    "ConfigMap": lambda name: container(envFrom=[{"configMapRef": {"name": name}}]),
    "PersistentVolumeClaim": lambda name: {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]},
}


def first_fix(command, cluster, release=()):
    case = Case(command, cluster, release)
    fix = case.run().report["fixes"][0]
    assert with_fix(case, fix)["verdict"] != "no"
    return fix


def defined(kind, name):
    is_claim = kind == "PersistentVolumeClaim"
    fields = {"spec": m.CLAIM_SPEC | {"storageClassName": "zonal"}} if is_claim else {}
    return m.manifest("v1", kind, name, m.NAMESPACE, **fields)


@pytest.mark.parametrize("kind", REFERENCES)
@pytest.mark.parametrize("name", ["shop-front-bsae", "sf-base", "shop-front-base-7h8k9"])
@pytest.mark.rotates("kind")
def test_reference_is_pointed_at_the_near_name_in_the_release(kind, name):
    release = [defined(kind, name), web(**REFERENCES[kind]("shop-front-base"))]

    (change,) = first_fix("gate", [*NODES, *AUTOMATIC, m.storage_class()], release)["changes"]

    assert (change["object"]["name"], [operation["value"] for operation in change["patch"]]) == ("web", [name])


def test_name_is_corrected_in_every_field():
    env = [{"name": key, "valueFrom": {"configMapKeyRef": {"name": "setings", "key": key}}} for key in "AB"]
    release = [defined("ConfigMap", "settings") | {"data": {"A": "", "B": ""}}, web(**container(env=env))]

    (change,) = first_fix("gate", [*NODES, *AUTOMATIC], release)["changes"]

    assert [operation["value"] for operation in change["patch"]] == ["settings", "settings"]


def test_account_of_another_workload_is_not_borrowed():
    admin = m.deployment("admin", 1, m.pod_spec(100, serviceAccountName="web-admin"))
    release = [defined("ServiceAccount", "web-admin"), admin, web(serviceAccountName="web")]

    (change,) = first_fix("gate", [*NODES, *AUTOMATIC], release)["changes"]

    assert (change["object"]["kind"], change["object"]["name"]) == ("ServiceAccount", "web")


@pytest.mark.parametrize("names", [("db-config", "dashboard-config"), ("api-sa", "web-sa"), ("ab", "alpha-beta")])
def test_shared_word_or_initials_alone_make_no_other_form(names):
    assert not is_other_form(*names)


def two_workloads_under_one_pdb(*extra_labels):
    """Return Deployments whose pods all have `app: web`, and a PDB for that label and for each of the others."""
    objects = [*app("web", "a2", "a2"), m.pdb("web", maxUnavailable=1)]
    for part in extra_labels:
        selector = {"matchLabels": {"part": part}}
        template = {"metadata": {"labels": {"app": "web", "part": part}}}
        deployment = patched(m.deployment(part, 1, m.pod_spec(100)), spec={"selector": selector, "template": template})
        objects += (labeled(obj, {"app": "web", "part": part}) for obj in running(deployment, "a1"))
        objects.append(patched(m.pdb(part, maxUnavailable=1), spec={"selector": None}))
        objects[-1]["spec"]["selector"] = selector
    return objects


@pytest.mark.parametrize("parts", [["dns"], ["dns", "proxy"]])
def test_pdb_that_selects_foreign_pods_is_narrowed(parts):
    (change,) = first_fix("drain a1", [*NODES, *two_workloads_under_one_pdb(*parts)])["changes"]

    (operation,) = change["patch"]
    assert change["object"]["name"] == "web"
    assert operation["value"]["matchExpressions"] == [{"key": "part", "operator": "NotIn", "values": parts}]


def test_one_of_two_pdbs_for_the_same_pods_is_deleted():
    pdbs = [m.pdb("web", name, maxUnavailable=1) for name in ("first", "second")]

    (change,) = first_fix("drain a1", [*NODES, *app("web", "a1", "a2"), *pdbs])["changes"]

    assert list(change["entry"]) == ["delete"]


@pytest.mark.parametrize("command", ["explain", "gate"])
def test_mistyped_selector_of_a_tainted_pool_gets_the_value_and_the_toleration(command):
    cluster = [labeled(m.node("a1"), {"pool": "general"}), labeled(m.node("g1", tainted=True), {"pool": "gpu"})]

    assert first_fix(command, cluster, [web(nodeSelector={"pool": "gpus"})])["kinds"] == ["typo", "toleration"]


def test_node_that_follows_a_repair_says_what_it_is_for():
    cluster = [labeled(m.node("a1"), {"disk": "ssd"}), *app("api", "a1", cpu=3000)]

    fix = first_fix("gate --max-utilization cpu=80%", cluster, [web(nodeSelector={"disk": "sssd"})])

    assert fix["kinds"] == ["typo", "new-node"]
    assert "80% cpu" in fix["steps"][1]["consequence"]
