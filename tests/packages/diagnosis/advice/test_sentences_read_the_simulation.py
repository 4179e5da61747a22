"""What a report says about a default, a skew or a new node is what the simulation did."""

from itertools import product

import msgspec
import pytest

from kschedctl.reports.diagnostic.fix_steps import proof_limits
from kschedctl.reports.fixes.model import FixReport
from tests.support import cluster_autoscaler as ca
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, labeled, patched, web, with_fix
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LIMITED = {"name": "app", "image": "app:1", "resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "500m"}}}
HELPER = {"name": "helper", "image": "helper:1"}


def with_default_limit(limit, pod, quota="1"):
    item = {"type": "Container", "default": {"cpu": limit}, "defaultRequest": {"cpu": "50m"}}
    defaults = m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": [item]})
    other = m.pod("other", m.pod_spec(100, nodeName="a1"), "kube-system")
    cluster = [m.node("a1"), other, defaults, m.quota({"limits.cpu": quota})]
    return Case("gate", cluster, [m.deployment("web", 1, pod)])


@pytest.mark.parametrize(
    ("pod", "highest"),
    [
        ({"containers": [LIMITED, HELPER]}, "500m"),
        ({"containers": [LIMITED], "initContainers": [HELPER | {"restartPolicy": "Always"}]}, "500m"),
        ({"containers": [LIMITED], "initContainers": [HELPER]}, "1000m"),
    ],
    ids=["container", "sidecar", "init container"],
)
def test_default_of_any_container_is_named_and_can_be_replaced(pod, highest):
    case = with_default_limit("2", pod)

    report = case.run().report

    cause = report["blocked"][0]["cause"]
    own_limit = next(fix for fix in report["fixes"] if fix["changes"][0]["object"]["kind"] == "Deployment")
    assert any("shop/defaults" in sentence and "helper" in sentence for sentence in cause["evidence"])
    assert highest in cause["nextStep"]
    assert (own_limit["proof"], with_fix(case, own_limit)["verdict"]) == ("passes", "yes")


def test_default_that_adds_no_charge_is_not_named():
    case = with_default_limit("200m", {"containers": [LIMITED], "initContainers": [HELPER]}, quota="400m")

    assert "helper" not in str(case.report()["blocked"][0]["cause"]["evidence"])


@pytest.mark.parametrize(("policy", "is_tainted"), list(product(("Honor", "Ignore"), (True, False))))
def test_skew_counts_the_nodes_that_the_scheduler_counts(policy, is_tainted):
    spread = m.zone_spread("web", nodeTaintsPolicy=policy)
    nodes = [m.node("a1"), m.node("b1", "b", tainted=is_tainted)]
    cluster = [*nodes, *app("web", "a1", "a1", pod=spread)]

    report = Case("explain deploy/web -n shop", cluster).report()

    breaks_rule = "maxSkew" in str([report["summary"], report["findings"]])
    assert breaks_rule == (policy == "Ignore" or not is_tainted)


@pytest.mark.parametrize(("policy", "zones"), [("Honor", "1 zone"), ("Ignore", "2 zones")])
def test_min_domains_counts_the_zones_that_the_scheduler_counts(policy, zones):
    spread = m.zone_spread("web", minDomains=3, nodeTaintsPolicy=policy)
    cluster = [m.node("a1"), m.node("b1", "b", tainted=True), *app("web", "a1", "b1", "", pod=spread)]

    report = Case("explain deploy/web -n shop", cluster).report()

    assert report["blocked"][0]["cause"]["reason"].endswith(zones)


def autoscaled(*objects, maximum=5):
    member = patched(labeled(m.node("a1"), {ca.EKS_POOL: "main"}), spec={"providerID": "aws:///a/i-1"})
    groups = ca.group(ca.asg("main"), maximum=maximum), ca.group(ca.asg("burst"), size=0)
    return [member, ca.status(*groups[: 1 + (maximum > 2)]), *objects]


ABANDONED = app("old", "", cpu=100, pod={"nodeSelector": {"disk": "old"}})


@pytest.mark.parametrize(("pending", "key"), [(1, "cleared"), (2, "remaining")])
def test_new_node_is_too_few_only_for_a_workload_that_it_hosts(pending, key):
    cluster = autoscaled(*app("api", "a1", *[""] * pending, cpu=3000), *ABANDONED, maximum=2)

    scale_up = Case("simulate --autoscale", cluster).report()["cluster"]["scaleUp"]

    cause = {"workload": "shop/Deployment/api", "revision": "deployed", "code": "unschedulable"}
    assert scale_up["trial"] == {"cleared": [], "remaining": [], key: [cause]}


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_trial_records_the_cause_that_a_step_clears_and_the_one_that_it_uncovers(command):
    cluster = [m.node("a1"), *app("api", "a1", cpu=100), m.quota({"requests.cpu": "1"})]

    report = Case(command, cluster, [web(1, 300_001), m.deployment("mail", 1, m.pod_spec(1500))]).run().report

    trial = report["fixes"][0]["trial"]
    own = {key: [each for each in trial[key] if each["workload"].endswith("web")] for key in trial}
    causes = {key: [(cause["revision"], cause["code"]) for cause in own[key]] for key in own}
    assert causes == {"cleared": [("new", "quota-exceeded")], "remaining": [("new", "unschedulable")]}
    assert list(proof_limits(msgspec.convert(report["fixes"][0], FixReport))) == [
        "Another cause then blocks shop/web."
    ]


def test_doubt_about_another_pending_pod_leaves_the_label_of_a_step():
    cluster = autoscaled(*app("api", "a1", "", cpu=3000), *ABANDONED)

    fix = Case("explain deploy/api -n shop", cluster).run().report["fixes"][0]

    assert (fix["kinds"], fix["proof"], fix["doubt"]) == (["autoscale"], "passes", "")


@pytest.mark.parametrize("is_pinned", [True, False])
def test_preemptor_is_advised_a_node_only_if_it_could_use_one(is_pinned):
    selector = {"nodeSelector": {m.HOSTNAME: "a1"}} if is_pinned else {}
    cluster = [m.node("a1"), m.priority_class("high", 1000), *app("low", "a1", cpu=3000)]

    report = Case("gate", cluster, [web(1, 2000, priorityClassName="high", **selector)]).report()

    assert report["summary"]["steps"][0]["text"].lower().startswith("add") != is_pinned


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize("is_corrected", [True, False])
def test_refused_manifest_does_not_get_the_cause_of_the_deployed_revision(command, is_corrected):
    live = s.job("task", spec=m.pod_spec(9000))
    cluster = [s.node("a1"), live, s.pod("task-1", live, on="")]

    case = Case(command, cluster, [s.job("task", spec=m.pod_spec(100 if is_corrected else 9000))])

    assert [entry["stage"] for entry in case.report()["blocked"]] == ["apply" if is_corrected else "schedule"]


@pytest.mark.parametrize(("label", "is_offered"), [("workload", True), ("example.com/gpu", False)])
def test_node_of_a_pool_gets_a_missing_label_but_no_hardware(label, is_offered):
    case = Case("explain", [labeled(m.node("a1"), {ca.EKS_POOL: "main"})], [web(nodeSelector={label: "large"})])

    fixes = case.run().report["fixes"]

    assert [(fix["kinds"], fix["risk"]) for fix in fixes] == [(["label-node"], "trade-off")] * is_offered
    assert all("pool main" in str(fix["steps"]) for fix in fixes)
