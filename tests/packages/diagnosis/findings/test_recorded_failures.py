"""A prediction is unknown if it depends on something that fails now for a reason that is not simulated."""

from pathlib import Path

import pytest
import yaml

from commands import main
from kschedctl.products.start_failures import start_failure_of
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.input_files import write_list
from tests.support.recorded_states import BASE, IGNORED, LIVE, LIVE_RS, OTHER, WEB, recorded
from tests.support.report_json import read_report

STORE = m.stateful_set("store", 1, s.SPEC, zonal=True)
CREATING = s.pod("creating", waiting="ContainerCreating")
PULLING = s.pod("pulling", waiting="ImagePullBackOff")
UNPROVISIONED = [s.pvc("data"), s.event(s.pvc("data"), "ProvisioningFailed", "VolumeLimitExceeded")]
NOT_PLACED = s.event(IGNORED, "FailedScheduling", "0/1 nodes are available", component="default-scheduler")
UNMOUNTED = s.pod("web-1", LIVE_RS, waiting="ContainerCreating")
UNREACHABLE = 'Internal error occurred: failed calling webhook "guard.example.com": connection refused'
SERIES = {"series": {"count": 30, "lastObservedTime": s.ago(20)}, "eventTime": s.ago(29)}
OLD_SERIES = {"series": {"lastObservedTime": s.ago(40)}}
BROKEN = {"type": "PodScheduled", "status": "False", "reason": "SchedulerError", "message": "plugin failed"}


def failed_pods(reason):
    pods = (s.pod(f"web-{age}", LIVE_RS, age=age) for age in (1, 2))
    return [LIVE, LIVE_RS, *(pod | {"status": {"phase": "Failed", "reason": reason}} for pod in pods)]


def initializing(state):
    pod = s.pod("initializing", waiting="PodInitializing")
    pod["status"]["initContainerStatuses"] = [{"name": "init", "state": state}]
    return [pod]


def warned(reason, component):
    return [LIVE, LIVE_RS, s.event(LIVE_RS, reason, "out of ideas", component=component)]


CONTRADICTED = {
    "workload": (s.deployment("web", failure=s.DENIED), WEB, "create", s.DENIED),
    "namespace": (s.deployment("web", failure=UNREACHABLE), OTHER, "create", "connection refused"),
    "scheduler": ([LIVE, LIVE_RS, IGNORED, NOT_PLACED], WEB, "scheduling", "0/1 nodes"),
    "node": ([CREATING, s.event(CREATING, "FailedCreatePodSandBox", s.NO_IP)], OTHER, "start", s.NO_IP),
    "silent node": ([CREATING], OTHER, "start", "30 min"),
    "silent init": (initializing({"waiting": {"reason": "PodInitializing"}}), OTHER, "start", "30 min"),
    "image": ([PULLING], WEB, "start", "ImagePullBackOff"),
    "series": ([LIVE, LIVE_RS, IGNORED, NOT_PLACED | SERIES], WEB, "scheduling", "0/1 nodes"),
    "scheduler error": (
        [LIVE, LIVE_RS, IGNORED | {"status": {"phase": "Pending", "conditions": [BROKEN]}}],
        WEB,
        "scheduling",
        "plugin failed",
    ),
    "unfamiliar refusal": (warned("NotInventedYet", "replicaset-controller"), WEB, "create", "out of ideas"),
    "unfamiliar pull failure": ([s.pod("pulling", waiting="RegistryUnavailable")], WEB, "start", "Registry"),
    "class": (UNPROVISIONED, STORE, "start", "VolumeLimitExceeded"),
}
BOUND = s.pvc("new", age=5, volumeName="pvc-new")
HEALTHY = {
    "other workload": (s.deployment("web", failure=s.DENIED), OTHER),
    "webhook recovered": ([*s.deployment("web", failure=UNREACHABLE), s.pod("new", age=2)], OTHER),
    "node recovered": ([CREATING, s.pod("new", age=2)], OTHER),
    "node is slow": ([s.pod("creating", age=3, waiting="ContainerCreating")], OTHER),
    "own volume": ([CREATING, s.event(CREATING, "FailedMount")], OTHER),
    "other node": ([s.node("a2", tainted=True), s.pod("creating", on="a2", waiting="ContainerCreating")], OTHER),
    "other image": ([PULLING], OTHER),
    "init container runs": (initializing({"running": {}}), OTHER),
    "crash": ([s.pod("p", waiting="CrashLoopBackOff")], WEB),
    "new template": (
        [LIVE, LIVE_RS, UNMOUNTED, s.event(UNMOUNTED, "FailedMount")],
        m.deployment("web", 1, m.pod_spec(200)),
    ),
    "no volume": (UNPROVISIONED, OTHER),
    "class recovered": ([*UNPROVISIONED, BOUND, m.zonal_volume(BOUND, "a")], STORE),
    "old series": (
        [LIVE, LIVE_RS, s.aged(IGNORED, 50), NOT_PLACED | OLD_SERIES],
        WEB,
    ),
    "evicted pods": (failed_pods("Evicted"), WEB),
    "node shutdown": (failed_pods("Terminated"), WEB),
    "failed deletion": (warned("FailedDelete", "replicaset-controller"), WEB),
    "bystander": (warned("NotInventedYet", "policy-auditor"), WEB),
    "old attempt": ([LIVE, LIVE_RS, IGNORED, NOT_PLACED | {"lastTimestamp": s.ago(20)}], WEB),
}


@pytest.mark.parametrize("name", CONTRADICTED)
@pytest.mark.rotates("command")
def test_prediction_in_the_scope_of_a_failure_is_unknown_and_quotes_it(run_on, command, name):
    objects, manifest, stage, quote = CONTRADICTED[name]
    code, out = run_on(command, [*BASE, *objects], [manifest], "-o", "json")
    (finding,) = recorded(out)
    assert (code, finding["code"], finding["weight"]) == (2, f"recorded-{stage}-failure", "unknown")
    assert quote in finding["message"]


@pytest.mark.parametrize("command", ["gate", "explain"])
@pytest.mark.parametrize("name", HEALTHY)
@pytest.mark.rotates("command")
def test_prediction_outside_its_scope_passes(run_on, command, name):
    objects, manifest = HEALTHY[name]
    code, out = run_on(command, [*BASE, *objects], [manifest], "-o", "json")
    assert (code, recorded(out)) == (0, [])


def test_any_reason_of_pods_that_never_ran_is_a_rejection(run_on):
    _, out = run_on("gate", [*BASE, *failed_pods("NotInventedYet")], [WEB], "-o", "json")
    assert [finding["code"] for finding in recorded(out)] == ["recorded-start-failure"]


def test_refusal_that_the_simulation_reproduces_can_be_fixed_by_a_release(run_on):
    objects = [*BASE, *s.deployment("web", failure="exceeded quota: team"), m.quota({"pods": "1"})]
    assert run_on("gate", objects, [WEB, m.quota({"pods": "9"})])[0] == 0
    objects = [*BASE, *s.deployment("web", failure=s.DENIED), m.quota({"pods": "1"})]
    assert run_on("gate", objects, [WEB, m.quota({"pods": "9"})])[0] == 2


@pytest.mark.parametrize("expectation", [{"survives": {"nodes": 1}}, None])
def test_displaced_pods_depend_on_the_node_that_they_would_move_to(run_on, expectation):
    objects = [*BASE[:-4], *BASE[-3:], s.node("a2"), s.pod("old-1", s.deployment("old")[1], on="a2"), LIVE, LIVE_RS]
    arguments = {"expectations": expectation} if expectation else {"drain": "a2"}
    for waiting, codes in [("ContainerCreating", ["recorded-start-failure"]), (None, [])]:
        cluster = [*objects, s.pod("web-1", LIVE_RS, waiting=waiting)]
        _, out = run_on("gate", cluster, [m.pdb("unused")], "-o", "json", **arguments)
        assert [finding["code"] for finding in recorded(out)] == codes


FIXTURES = Path(__file__).parents[4] / "fixtures/autoscaling"
LARGE = m.pod_spec(3000)
WAITING = s.pod("waiting", on="", spec=LARGE)
CLAIM = m.manifest("karpenter.sh/v1", "NodeClaim", "general-x7k2p")
DECLINED = s.event(WAITING, "NotTriggerScaleUp", "1 Insufficient ephemeral-storage", 3, "cluster-autoscaler", "Normal")
TRIGGERED = s.event(WAITING, "TriggeredScaleUp", "", 1, "cluster-autoscaler", "Normal")
STATUS = m.manifest("v1", "ConfigMap", "cluster-autoscaler-status", "kube-system")
GROUP = "https://www.googleapis.com/compute/v1/projects/shop/zones/us-east1-{}/instanceGroups/gke-prod-general-{}-grp"
OWN_GROUPS = f"{GROUP.format('b', '1a2b3c4d')}, {GROUP.format('c', '5e6f7a8b')}"


def status_event(reason, message, age=7):
    result = s.event(STATUS, reason, message, age, "cluster-autoscaler")
    result["metadata"]["name"] += f".{age}"
    return result


def launching(reason):
    claim = s.aged(CLAIM, 1, labels={"karpenter.sh/nodepool": "general"})
    return claim | {"status": {"conditions": [{"type": "Launched", "status": "Unknown", "reason": reason}]}}


@pytest.mark.parametrize(
    ("autoscaler", "records", "is_unknown"),
    [
        ("cluster-autoscaler", [status_event("NotInventedYet", f"No luck with group {OWN_GROUPS}")], True),
        (
            "cluster-autoscaler",
            [status_event("ScaleUpFailed", f"group {OWN_GROUPS}"), status_event("ScaleUpFailed", "group other", 1)],
            True,
        ),
        ("cluster-autoscaler", [status_event("ScaleUpFailed", "Failed adding 1 nodes to group other", 1)], False),
        ("cluster-autoscaler", [status_event("ClusterUnhealthy", "Cluster is unhealthy", 1)], True),
        ("cluster-autoscaler", [status_event("ClusterUnhealthy", "Cluster is unhealthy", 20)], False),
        ("cluster-autoscaler", [status_event("PriorityConfigMapNotMatchedGroup", f"group {OWN_GROUPS}")], False),
        ("karpenter", [s.event(CLAIM, "NotInventedYet", component="karpenter")], True),
        ("karpenter", [s.event(CLAIM, "SpotInterrupted"), s.event(CLAIM, "FailedConsistencyCheck")], False),
        ("karpenter", [launching("LaunchFailed")], True),
        ("karpenter", [launching("AwaitingReconciliation")], False),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_any_warning_about_new_nodes_counts(run_on, autoscaler, records, is_unknown):
    objects = [obj for obj in yaml.safe_load_all((FIXTURES / f"{autoscaler}.yaml").read_text()) if obj]
    clock = s.node("clock", tainted=True)
    large = m.deployment("large", 9, LARGE)
    _, out = run_on("simulate", [*objects, clock, *records], [large], "--autoscale", "-o", "json", "--orders", "1")
    assert {finding["code"] for finding in recorded(out)} == ({"recorded-scale-up-failure"} if is_unknown else set())


@pytest.mark.parametrize("prefix", ["Multi-Attach error", "Waiting for detach", "Not invented yet"])
def test_attached_volume_is_recognized_in_any_wording(prefix):
    message = f'{prefix} for volume "pv" Volume is already used by pod(s) db-0'
    assert start_failure_of("FailedAttachVolume", message) is start_failure_of("FailedAttachVolume", "Multi-Attach")


@pytest.mark.parametrize("command", ["simulate", "gate", "explain"])
@pytest.mark.parametrize(
    ("autoscaler", "records", "is_unknown"),
    [
        ("cluster-autoscaler", [WAITING, DECLINED], True),
        ("cluster-autoscaler", [WAITING, DECLINED, TRIGGERED], False),
        ("cluster-autoscaler", [s.pod("waiting", on="", spec=m.pod_spec(900_000)), DECLINED], False),
        (
            "karpenter",
            [WAITING, s.event(WAITING, "FailedScheduling", "no instance type", component="karpenter")],
            True,
        ),
        ("karpenter", [s.event(CLAIM, "InsufficientCapacityError", "VcpuLimitExceeded")], True),
        ("karpenter", [s.event(CLAIM, "InsufficientCapacityError", age=45), s.event(WAITING, "Other")], False),
    ],
)
@pytest.mark.usefixtures("without_fixes")
@pytest.mark.rotates("command")
def test_pool_that_the_autoscaler_did_not_grow(run_on, command, autoscaler, records, is_unknown):
    objects = [obj for obj in yaml.safe_load_all((FIXTURES / f"{autoscaler}.yaml").read_text()) if obj]
    large = m.deployment("large", 9, LARGE)
    _, out = run_on(command, [*objects, *records], [large], "--autoscale", "-o", "json", "--orders", "1")
    assert [finding["code"] for finding in recorded(out)] == ["recorded-scale-up-failure"] * is_unknown


@pytest.mark.parametrize(
    ("autoscaler", "refusal"),
    [
        ("cluster-autoscaler", DECLINED),
        ("cluster-autoscaler", s.event(WAITING, "FailedScaleUp", "out of stock", component="cluster-autoscaler")),
        ("karpenter", s.event(WAITING, "FailedScheduling", "no instance type", component="karpenter")),
    ],
)
def test_refused_pod_gets_no_node(run_on, autoscaler, refusal):
    objects = [obj for obj in yaml.safe_load_all((FIXTURES / f"{autoscaler}.yaml").read_text()) if obj]
    for records in ([refusal], []):
        _, out = run_on("simulate", [*objects, WAITING, *records], [m.pdb("unused")], "--autoscale", "-o", "json")
        causes = [group["cause"]["text"] for group in read_report(out)["pending"] if "shop/waiting" in group["pods"]]
        assert [refusal["message"] in cause for cause in causes] == [True] * len(records)


@pytest.mark.parametrize(("container", "injector"), [("linkerd-proxy", "Linkerd"), ("x", "webhook"), ("main", None)])
def test_refusal_names_the_injector_of_a_container(container, injector, tmp_path, capsys):
    failure = f"failed quota: compute: must specify limits.cpu for: {container}"
    write_list(path := tmp_path / "c.json", [*BASE, *s.deployment("web", failure=failure)])
    with pytest.raises(SystemExit, match="1"):
        main.run(["explain", "-c", str(path), "-o", "json"])
    out = capsys.readouterr().out
    assert failure in out
    assert f"{injector} injects it" in out if injector else "injects it" not in out


def test_refusal_that_names_no_node_group_is_not_attributed_to_one(run_on):
    objects = [obj for obj in yaml.safe_load_all((FIXTURES / "cluster-autoscaler.yaml").read_text()) if obj]
    objects += [s.node("clock", tainted=True), WAITING, DECLINED]
    _, out = run_on(
        "simulate", objects, [m.deployment("large", 9, LARGE)], "--autoscale", "-o", "json", "--orders", "1"
    )
    assert recorded(out)[0]["reason"].endswith("shop/waiting")


def namespaces_behind_webhook(**labels_of_other):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    webhook = {"name": "guard.example.com", "rules": [rule], "namespaceSelector": {"matchLabels": {"guard": "on"}}}
    labels = {m.NAMESPACE: {"guard": "on"}, "third": {"guard": "on"}, "free": {}, "other": labels_of_other}
    return [
        m.manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "guard", webhooks=[webhook]),
        *(patched(m.manifest("v1", "Namespace", name), metadata={"labels": own}) for name, own in labels.items()),
    ]


DENIED_BY_GUARD = 'admission webhook "guard.example.com" denied the request: set an owner'


@pytest.mark.parametrize(
    ("message", "guard", "later_pods_in", "verdict"),
    [
        (UNREACHABLE, "on", [], "unknown"),
        (UNREACHABLE, "on", ["free"], "unknown"),
        (UNREACHABLE, "on", ["third"], "yes"),
        (UNREACHABLE, "off", [], "yes"),
        (DENIED_BY_GUARD, "on", [], "yes"),
    ],
)
def test_unreachable_webhook_concerns_every_namespace_that_it_selects(
    in_tmp_path, message, guard, later_pods_in, verdict
):
    later_pods = [patched(s.pod("later", age=1), metadata={"namespace": name}) for name in later_pods_in]
    cluster = [
        s.node("a1"),
        s.pod("earlier", age=600),
        *namespaces_behind_webhook(guard=guard),
        *s.deployment("api", failure=message),
    ]
    release = [patched(m.deployment("new", 1, m.pod_spec(10)), metadata={"namespace": "other"})]

    assert cli.ask_json("gate --no-fixes", [*cluster, *later_pods], release).report["verdict"] == verdict
