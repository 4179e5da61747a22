"""New pods get the mutations of existing pods, and VPA recommendations."""

import json

import pytest

from tests.support.mutated_workloads import (
    container,
    counts,
    deployment,
    hpa,
    manifest,
    messages,
    namespace,
    nodes,
    running,
    vpa,
)
from tests.support.own_formats import caveats, scenario
from tests.support.report_fixes import workload_fixes
from tests.support.whatif import controlled, node, pod, workload

RELEASE = "simulate -c c.json -f m.json --rollout recreate"
MESH = namespace(labels={"istio-injection": "enabled"})
INJECTED = [container(), container("istio-proxy", "100m")]
CUSTOM = [container(), container("logger", "100m")]
VAULT = {"vault.hashicorp.com/agent-inject": "true"}
LARGE_PROXY = {"sidecar.istio.io/proxyCPU": "1"}
RAISED = running(containers=[container(cpu="3")])
LIMITED = {"pod": {"containers": [container(limits={"cpu": "2"})]}}


def limit_range(**item):
    return manifest("v1", "LimitRange", limits=[{"type": "Container", **item}])


RELEASES = {
    "sidecar": (running(containers=CUSTOM), {}, 9, False),
    "native sidecar": (
        running(initContainers=[container("proxy", "100m", restartPolicy="Always")]),
        {},
        9,
        False,
    ),
    "small init container": (running(initContainers=[container("setup", "100m")]), {}, 12, False),
    "container removed by the release": (running(template={"containers": CUSTOM}), {}, 12, False),
    "already injected": (
        [MESH, *running(containers=[container(), container("istio-proxy")])],
        {"pod": {"containers": INJECTED}},
        9,
        False,
    ),
    "opted out": (
        [MESH, *running(containers=INJECTED)],
        {"annotations": {"sidecar.istio.io/inject": "false"}},
        12,
        False,
    ),
    "annotation removed": (
        running(annotations=VAULT, containers=[container(), container("vault-agent")]),
        {},
        12,
        False,
    ),
    "size annotation added": ([MESH, *running(containers=INJECTED)], {"annotations": LARGE_PROXY}, 6, False),
    "size annotation removed": ([MESH, *running(annotations=LARGE_PROXY, containers=INJECTED)], {}, 9, True),
    "only pods in the input": (running(containers=INJECTED)[2:], {}, 9, False),
    "new workload in a mesh": (
        [MESH, *running("a", "x", containers=INJECTED), *running("a", "y")],
        {},
        7,
        False,
    ),
    "every peer has it": (running("a", "x", containers=CUSTOM), {}, 8, False),
    "one peer lacks it": ([*running("a", "x", containers=CUSTOM), *running("a", "y")], {}, 9, False),
    "pods predate Istio": ([MESH, *running()], {}, 12, True),
    "no Vault pod": (running(), {"annotations": VAULT}, 12, True),
    "no Dapr pod": (running(), {"annotations": {"dapr.io/enabled": "true"}}, 12, True),
    "no Linkerd pod": ([namespace(annotations={"linkerd.io/inject": "enabled"}), *running()], {}, 12, True),
    "raised requests": (RAISED, {}, 3, False),
    "request changed by the release": (RAISED, {"cpu": "2"}, 6, True),
    "replicas disagree": ([*RAISED[:-1], running()[-1]], {}, 12, True),
    "one pod resized down": (
        running("a", template={"containers": [container(cpu="2")]}, containers=[container()]),
        {"cpu": "2"},
        6,
        True,
    ),
    "LimitRange default": (
        [
            limit_range(defaultRequest={"cpu": "1"}),
            *running(template={"containers": [{"name": "c", "image": "app"}]}, containers=[container()]),
        ],
        {"cpu": "2"},
        6,
        False,
    ),
    "extended resource": (
        running(containers=[container(limits={"vpc.amazonaws.com/pod-eni": "1"})]),
        {},
        0,
        False,
    ),
    "node selector": (running("a", nodeSelector={"kubernetes.io/hostname": "a"}), {}, 4, False),
    "toleration": (
        [
            node("d", taints=["spot:NoSchedule"]),
            *running(tolerations=[{"key": "spot", "operator": "Exists"}]),
        ],
        {"cpu": "4"},
        4,
        False,
    ),
    "VPA": ([*RAISED, vpa("2")], {}, 6, False),
    "VPA off": ([*running(), vpa("3", "Off")], {}, 12, False),
    "VPA maximum": ([*running(), vpa("3", maxAllowed={"cpu": "2"})], {}, 6, False),
    "VPA maximum of zero": ([*running(), vpa("3", maxAllowed={"cpu": "0"})], {}, 3, False),
    "VPA maximum left empty": ([*running(), vpa("3", maxAllowed={"cpu": None})], {}, 3, False),
    "VPA for memory": ([*running(), vpa("3", controlledResources=["memory"])], {}, 12, False),
    "VPA scales the limit": ([*running(), vpa("3")], LIMITED, 3, False),
    "VPA keeps the limit": ([*running(), vpa("3", controlledValues="RequestsOnly")], LIMITED, 6, False),
    "VPA under a LimitRange": ([*running(), vpa("3"), limit_range(max={"cpu": "4"})], LIMITED, 6, False),
    "VPA startup boost": ([*running(), vpa("2", startupBoost={"cpu": {}})], {}, 6, True),
}


@pytest.mark.parametrize(("objects", "fields", "fit", "unknown"), RELEASES.values(), ids=RELEASES)
def test_new_replicas_get_sidecars_and_requests_seen_on_running_pods(ask, objects, fields, fit, unknown):
    _, report = ask(f"{RELEASE} --no-fixes", c=[*nodes(), *objects], m=[deployment(12, **fields)])
    assert (counts(report), "mutation-unknown" in caveats(report)) == ((fit, 12 - fit), unknown)


@pytest.mark.parametrize(
    "command",
    [
        "explain m.json",
        "explain deploy/web",
        "preempt m.json",
        "capacity deploy/web",
        "simulate --scale deploy/web=3",
    ],
)
def test_every_command_names_the_pod_a_sidecar_was_learned_from(ask, command):
    _, report = ask(f"{command} -c c.json", c=[*nodes(), *running(containers=CUSTOM)], m=[deployment()])
    assert messages(report.get("items", [report])[0], "pods-mutated") == [
        "for Deployment default/web, admission added logger (cpu 100m), learned from pod web-abc-1. "
        "The template lacks this, so a webhook probably injects it. The requests in this report include it."
    ]


def test_no_learn_mutations_ignores_sidecars_and_vpa(ask):
    cluster = [*nodes(), *running(containers=CUSTOM), vpa("3")]
    assert counts(ask(f"{RELEASE} --no-learn-mutations", c=cluster, m=[deployment(12)])[1]) == (12, 0)


@pytest.mark.parametrize(("mode", "fit"), [("Recreate", 6), ("Off", 12)])
def test_reapplied_vpa_manifest_keeps_its_live_recommendation(ask, mode, fit):
    assert ask(RELEASE, c=[*nodes(), *RAISED, vpa("2")], m=[deployment(12), vpa(mode=mode)])[1]["placed"] == fit


def test_drain_replacement_pod_gets_the_vpa_recommendation(ask):
    assert ask("drain a -c c.json", c=[*nodes(), *running(), vpa("5")])[0] == 1


@pytest.mark.parametrize(("revision", "fit"), [("new", 8), ("old", 10)])
def test_sidecars_are_learned_only_from_the_current_revision(ask, revision, fit):
    owner = workload("StatefulSet", "db", 1) | {"status": {"updateRevision": "new"}}
    labels = {"app": "db", "controller-revision-hash": revision}
    member = pod("db-0", "a", labels=labels, owner=controlled("StatefulSet", "db"), containers=CUSTOM)
    assert ask("capacity sts/db -c c.json", c=[*nodes(), owner, member])[1]["sets"] == fit


def test_namespace_manifest_does_not_turn_off_injection(ask):
    _, report = ask(RELEASE, c=[*nodes(), pod("other", "a"), MESH], m=[namespace(), deployment()])
    assert caveats(report) == ["mutation-unknown"]


def fixes(ask, cluster, candidate):
    _, report = ask("explain m.json -c c.json --suggest", c=cluster, m=[candidate])
    return json.dumps(workload_fixes(report))


@pytest.mark.parametrize(("extra", "offered"), [([], True), ([hpa(4, 8)], False)])
def test_autoscaled_workload_is_not_scaled_down_as_a_fix(ask, extra, offered):
    assert ("scale-down" in fixes(ask, [node("a"), *running("aaaa"), *extra], pod("p", cpu="1"))) == offered


@pytest.mark.parametrize(("actual", "offered"), [("2100m", True), ("2200m", False)])
def test_request_overridden_by_a_webhook_is_not_lowered_as_a_fix(ask, actual, offered):
    web = running("a", template={"containers": [container(cpu="2100m")]}, containers=[container(cpu=actual)])
    assert ("requests/cpu" in fixes(ask, [node("a"), *web], web[0])) == offered


@pytest.mark.parametrize(("objects", "fit"), [(running(containers=CUSTOM), 9), (RAISED, 3)], ids=["sidecar", "raised"])
@pytest.mark.usefixtures("certain_answers")
@pytest.mark.usefixtures("without_fixes")
def test_gate_and_scale_count_injected_sidecars_and_raised_requests(ask, objects, fit):
    for replicas, code in [(fit, 0), (fit + 1, 1), (12, 1)]:
        files = {
            "c": [*nodes(), *objects],
            "m": [deployment(replicas)],
            "g": scenario({"schedulable": "all"}),
        }
        assert ask("gate g.json -f m.json -c c.json", **files)[0] == code
        assert ask(f"simulate -c c.json --scale deploy/web={replicas}")[0] == code
