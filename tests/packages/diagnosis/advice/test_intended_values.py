"""A step corrects a selector or a reference to what was meant, instead of creating or deleting an object for it."""

import pytest

from kschedctl.objects.text.similar_names import is_other_form
from tests.support import manifests as m
from tests.support.cases import Case, container, labeled, patched, web, with_fix
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")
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
