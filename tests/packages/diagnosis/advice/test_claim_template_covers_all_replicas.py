"""A step for a StatefulSet's PVC also covers the equal PVCs that its other replicas already have."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, patched, with_fix
from tests.support.check_clusters import annotated, running
from tests.support.report_fixes import is_complete

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WITHOUT_CLASS = {key: value for key, value in m.CLAIM_SPEC.items() if key != "storageClassName"}


@pytest.mark.parametrize(
    ("replicas", "kinds"), [(1, {"PersistentVolumeClaim"}), (2, {"PersistentVolumeClaim", "StatefulSet"})]
)
def test_template_is_edited_only_if_several_replicas_have_the_fault(replicas, kinds):
    workload, *pods = running(m.stateful_set("db", replicas, m.pod_spec(100)), *[""] * replicas)
    template = {"metadata": {"name": "data"}, "spec": WITHOUT_CLASS}
    cluster = [m.node("a1"), m.storage_class(), patched(workload, spec={"volumeClaimTemplates": [template]})]
    for pod in pods:
        name = f"data-{pod['metadata']['name']}"
        claim = annotated(m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=WITHOUT_CLASS), uid=name)
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
        cluster += [claim, patched(pod, spec={"volumes": [volume]})]
    case = Case("simulate", cluster)

    fix = case.run().report["fixes"][0]

    assert {change["object"]["kind"] for change in fix["changes"]} - {"Pod"} == kinds
    assert is_complete(fix)
    assert with_fix(case, fix)["summary"]["scheduled"] == replicas
