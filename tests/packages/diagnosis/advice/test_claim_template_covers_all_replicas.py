"""A step for a StatefulSet's PVC also covers the equal PVCs that its other replicas already have."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, patched, with_fix
from tests.support.check_clusters import annotated, running
from tests.support.report_fixes import is_complete

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WITHOUT_CLASS = {key: value for key, value in m.CLAIM_SPEC.items() if key != "storageClassName"}


def without_class(replicas, **claim_fields):
    workload, *pods = running(m.stateful_set("db", replicas, m.pod_spec(100)), *[""] * replicas)
    template = {"metadata": {"name": "data"}, "spec": WITHOUT_CLASS}
    cluster = [m.node("a1"), m.storage_class(), patched(workload, spec={"volumeClaimTemplates": [template]})]
    for pod in pods:
        name = f"data-{pod['metadata']['name']}"
        claim = m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=WITHOUT_CLASS | claim_fields)
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
        cluster += [annotated(claim, uid=name), patched(pod, spec={"volumes": [volume]})]
    return Case("simulate", cluster)


@pytest.mark.parametrize(
    ("replicas", "kinds"), [(1, {"PersistentVolumeClaim"}), (2, {"PersistentVolumeClaim", "StatefulSet"})]
)
def test_template_is_edited_only_if_several_replicas_have_the_fault(replicas, kinds):
    case = without_class(replicas)

    fix = case.run().report["fixes"][0]

    assert {change["object"]["kind"] for change in fix["changes"]} - {"Pod"} == kinds
    assert is_complete(fix)
    assert with_fix(case, fix)["summary"]["scheduled"] == replicas


@pytest.mark.parametrize("omitted", range(3))
def test_pvcs_are_tested_as_the_edited_template_creates_them(omitted):
    case = without_class(2)
    fix = case.run().report["fixes"][0]

    del fix["changes"][omitted]

    assert with_fix(case, fix)["verdict"] == "no"


@pytest.mark.parametrize(
    "claim_fields",
    [{"selector": {"matchLabels": {"disk": "db"}}}, {"dataSource": {"kind": "PersistentVolumeClaim", "name": "old"}}],
)
def test_pvc_is_not_recreated_from_a_template_that_lacks_its_data(claim_fields):
    fixes = without_class(2, **claim_fields).run().report["fixes"]

    assert "kubectl delete pvc" not in str([step["commands"] for fix in fixes for step in fix["steps"]])
