"""The next steps for a user who can read one namespace and no nodes."""

import json
import shlex

import pytest

from kschedctl.diagnosis.causes.recorded.rejection import recorded_rejection
from kschedctl.simulation.recorded.records import Records
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import parsed

CORDON = "1 node(s) were unschedulable"
TAINT = "1 node(s) had untolerated taint(s)"
SPREAD = "4 node(s) didn't match pod topology spread constraints"
SELECTOR = "4 node(s) didn't match Pod's node affinity/selector"
NO_GPU = "1 Insufficient nvidia.com/gpu"
NO_CLASS = 'storageclass.storage.k8s.io "old" not found'


def wording_of(reasons, pod, *objects):
    loaded = parsed(pod, *objects)
    return recorded_rejection(loaded[0], f"0/6 nodes are available: {reasons}.", Records(loaded)).wording


def deployment_wording(reasons, **spec):
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(100, **spec))
    return wording_of(reasons, s.pod("web-1", replica_set, on=""), deployment, replica_set)


@pytest.mark.parametrize("reasons", [TAINT, CORDON, f"{TAINT}, {CORDON}", f"{TAINT}, {SELECTOR}"])
def test_spread_that_counts_tainted_nodes_gets_a_patch(reasons):
    (required,) = m.zone_spread("web")["topologySpreadConstraints"]
    preferred = required | {"whenUnsatisfiable": "ScheduleAnyway"}
    wording = deployment_wording(f"{reasons}, {SPREAD}", topologySpreadConstraints=[preferred, required])
    (command,) = wording.commands
    path = "/spec/template/spec/topologySpreadConstraints/1/nodeTaintsPolicy"
    precondition = {"op": "test", "path": path.rpartition("/")[0], "value": required}
    assert json.loads(shlex.split(command)[-1]) == [precondition, {"op": "add", "path": path, "value": "Honor"}]


@pytest.mark.parametrize(
    ("reasons", "policy"), [(TAINT, "Honor"), (SELECTOR, "Ignore"), (f"{TAINT}, 1 Insufficient cpu", "Ignore")]
)
def test_taint_policy_is_not_blamed_without_evidence(reasons, policy):
    wording = deployment_wording(f"{reasons}, {SPREAD}", **m.zone_spread("web", nodeTaintsPolicy=policy))
    assert "Honor" not in wording.advice


def test_min_domains_limits_the_advice():
    assert "minDomains" in deployment_wording(f"{TAINT}, {SPREAD}", **m.zone_spread("web", minDomains=3)).advice


def test_immutable_template_gets_no_patch():
    job = s.job("web", spec=m.pod_spec(100, **m.zone_spread("web")))
    wording = wording_of(f"{TAINT}, {SPREAD}", s.pod("web-1", job, on=""), job)
    assert "Honor" in wording.advice
    assert not wording.commands


def claim_wording(message=NO_CLASS, template_class="old", name="data-db-0"):
    template = {"metadata": {"name": "data"}, "spec": m.CLAIM_SPEC | {"storageClassName": template_class}}
    stateful_set = m.stateful_set("db", 2, s.SPEC, volumeClaimTemplates=[template])
    claim = s.pvc(name, storageClassName="old")
    return wording_of(
        "pod has unbound immediate PersistentVolumeClaims",
        s.pod("db-0", stateful_set, on="", spec=s.with_pvc(name)),
        stateful_set,
        claim,
        s.event(claim, "ProvisioningFailed", message),
        s.pvc("bound", storageClassName="gp3", volumeName="pv-1"),
        s.pvc("unbound", storageClassName="broken"),
    )


def test_missing_class_of_a_template_needs_a_new_stateful_set():
    wording = claim_wording()
    assert "does not exist" in wording.reason
    assert "bound PVCs in this namespace use gp3" in wording.evidence
    assert "--cascade=orphan" in wording.advice


def test_other_provisioning_failure_goes_to_an_administrator():
    wording = claim_wording("quota exceeded")
    assert "does not exist" not in wording.reason
    assert wording.advice.startswith("Ask an administrator")


@pytest.mark.parametrize("options", [{"template_class": "gp3"}, {"name": "shared"}])
def test_stateful_set_stays_if_its_template_is_not_at_fault(options):
    assert "--cascade=orphan" not in claim_wording(**options).advice


@pytest.mark.parametrize("shortage", [NO_GPU, "1 Insufficient cpu", "1 Too many pods"])
def test_shortage_on_selected_nodes_names_the_selector(shortage):
    wording = deployment_wording(f"{shortage}, {SELECTOR}", nodeSelector={"pool": "gpu"})
    assert "4 fail to match its nodeSelector pool=gpu" in wording.reason
    assert "pool=gpu" in wording.advice
    assert "toleration" not in wording.advice


@pytest.mark.parametrize(("twin_node", "is_asked"), [("", True), ("a1", False)])
def test_toleration_is_in_doubt_until_a_replica_has_a_node(twin_node, is_asked):
    twin = s.pod("web-2", s.LIVE_RS, on=twin_node)
    wording = wording_of(f"{NO_GPU}, {TAINT}", s.IGNORED, twin, s.LIVE, s.LIVE_RS)
    assert ("toleration" in wording.advice) == is_asked
