"""A workload's deadline comes from its merged object and its deploy tool. Each doubt has a twin that passes."""

import pytest

from tests.support import agent_clusters as a
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import annotated, labeled
from tests.support.moving_clusters import (
    IN_PLACE,
    OLD,
    ask,
    deployment,
    hosts,
    named_by,
    revision,
    spec,
    tainted_node,
    worker,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")

OWNER_LABELS = {"helm.toolkit.fluxcd.io/name": "app", "helm.toolkit.fluxcd.io/namespace": m.NAMESPACE}
LEGACY = {"waitStrategy": {"name": "legacy"}}
ON_DELETE = {"type": "OnDelete"}


def outcome(report):
    """Return the verdict, and tell a doubt about a wait from the others."""
    is_late = any(each["narrowerId"] == "long-wait" and each["weight"] == "unknown" for each in report["findings"])
    return "late" if is_late else report["verdict"]


def running(manifest):
    """Return a workload with its pods, and another one that takes all remaining capacity."""
    count = manifest["spec"]["replicas"]
    live = s.observed(manifest, OLD, replicas=count)
    if manifest["kind"] == "StatefulSet":
        pods = [s.pod(f"db-{index}", live, node, OLD) for index, node in enumerate(hosts(count))]
    else:
        pods = revision(live, "old", live["spec"]["template"]["spec"], hosts(count))
    return [live, *pods, *deployment("filler", hosts(9 - count, first=count))]


def in_place(replicas, grace, tag=1, **fields):
    return worker(replicas, grace, tag=tag, **{"strategy": IN_PLACE, **fields})


def database(replicas, grace, tag=1, **fields):
    return m.stateful_set("db", replicas, spec(tag=tag, terminationGracePeriodSeconds=grace), **fields)


def helm_release(**settings):
    resource = m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "app", m.NAMESPACE, spec=settings)
    return annotated(resource, {"kschedctl.dev/rendered": "true"})


def upgrade(old, new, options="", **settings):
    base = [helm_release(**settings), labeled(old, OWNER_LABELS)]
    release = [base[0], labeled(new, OWNER_LABELS)]
    return outcome(ask(f"gate {options}", running(base[1]), release, old=base))


@pytest.mark.parametrize(
    ("grace", "deadline", "expected"), [(300, 120, "late"), (300, 600, "yes"), (900, 3600, "yes"), (30, 20, "late")]
)
def test_change_by_flag_has_the_live_deadline(grace, deadline, expected):
    cluster = running(in_place(3, grace, progressDeadlineSeconds=deadline))
    patch = in_place(3, grace, tag=2)

    assert outcome(ask("simulate --strategic-patch patch.json", cluster, patch=patch)) == expected


@pytest.mark.parametrize(
    ("grace", "deadline", "expected"),
    [(300, 120, "late"), (300, None, "yes"), (900, 3600, "yes"), (900, None, "late")],
)
def test_argo_rollout_has_its_own_deadline(grace, deadline, expected):
    def rollout(tag):
        manifest = worker(3, grace, tag=tag, strategy={"canary": IN_PLACE["rollingUpdate"]})
        manifest["spec"] |= {"progressDeadlineSeconds": deadline} if deadline else {}
        return manifest | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}

    assert outcome(ask("gate", running(rollout(1))[1:], [rollout(2)])) == expected


@pytest.mark.parametrize("options", ["", "--base old.json"])
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, "late"),
        ({"timeout": "15m"}, "yes"),
        ({"timeout": "15m", "upgrade": {"timeout": "1m30s"}}, "late"),
        ({"upgrade": {"timeout": "0.25h"}}, "yes"),
        ({"install": {"timeout": "15m", "disableWait": True}}, "late"),
        ({"upgrade": {"disableWait": True}}, "yes"),
        ({"timeout": "soon"}, "late"),
    ],
)
@pytest.mark.rotates("options")
def test_helm_release_waits_for_its_timeout(options, settings, expected):
    assert upgrade(in_place(1, 400), in_place(1, 400, tag=2), options, **settings) == expected


@pytest.mark.parametrize(("timeout", "expected"), [("25s", "late"), ("45s", "yes")])
@pytest.mark.parametrize("workload", [in_place, database])
def test_short_waits_add_up(workload, timeout, expected):
    assert upgrade(workload(4, 10), workload(4, 10, tag=2), timeout=timeout) == expected


@pytest.mark.parametrize(("timeout", "expected"), [("15s", "late"), ("5m", "yes")])
@pytest.mark.parametrize(
    ("old", "new"),
    [
        (database(1, 90), database(1, 90, tag=2)),
        (database(2, 90), database(1, 90)),
        (worker(2, 90, strategy={"type": "Recreate"}), worker(2, 90, tag=2, strategy={"type": "Recreate"})),
    ],
    ids=["update", "scale-down", "recreate"],
)
def test_timeout_runs_while_predecessors_terminate(old, new, timeout, expected):
    assert upgrade(old, new, timeout=timeout) == expected


@pytest.mark.parametrize(("timeout", "legacy", "current"), [("25s", "late", "late"), ("35s", "yes", "late")])
def test_helm_3_does_not_wait_for_the_pods_that_may_be_unavailable(timeout, legacy, current):
    old, new = in_place(4, 10), in_place(4, 10, tag=2)

    assert (upgrade(old, new, timeout=timeout, **LEGACY), upgrade(old, new, timeout=timeout)) == (legacy, current)


@pytest.mark.parametrize(("settings", "expected"), [(LEGACY, "yes"), ({}, "late")])
def test_helm_3_does_not_wait_for_availability(settings, expected):
    release = [helm_release(**settings), labeled(worker(2, 30, minReadySeconds=400), OWNER_LABELS)]

    assert outcome(ask("gate", deployment("filler", hosts(3)), release)) == expected


def test_helm_release_that_the_change_does_not_upgrade_is_not_waited_for():
    base = [helm_release(), labeled(database(1, 400, tag=2), OWNER_LABELS | {"app.kubernetes.io/instance": "app"})]
    other = labeled(m.deployment("tiny", 1, spec(10)), {"app.kubernetes.io/instance": "tiny"})

    assert outcome(ask("gate --base old.json", running(database(1, 400)), [*base, other], old=base)) == "yes"


def kustomized(old, new, **settings):
    settings = {"interval": "10m", "wait": True} | settings
    resource = m.manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "app", m.NAMESPACE, spec=settings)
    labels = {key.replace("helm", "kustomize"): value for key, value in OWNER_LABELS.items()}
    base = [annotated(resource, {"kschedctl.dev/rendered": "true"}), labeled(old, labels)]
    return outcome(ask("gate --base old.json", running(base[1]), [base[0], labeled(new, labels)], old=base))


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, "yes"),
        ({"timeout": "5m"}, "late"),
        ({"interval": "7m"}, "late"),
        ({"interval": "1m", "timeout": "7m"}, "yes"),
        ({"timeout": "5m", "wait": False}, "yes"),
        ({"timeout": "5m", "wait": False, "healthChecks": [{"kind": "StatefulSet", "name": "db"}]}, "late"),
        ({"timeout": "5m", "wait": False, "healthChecks": [{"kind": "StatefulSet", "name": "other"}]}, "yes"),
    ],
)
def test_kustomization_checks_health_until_its_timeout(settings, expected):
    assert kustomized(database(1, 400), database(1, 400, tag=2), **settings) == expected


def sleeping(manifest, handler):
    manifest["spec"]["template"]["spec"]["containers"][0] |= {"lifecycle": {"preStop": handler}} if handler else {}
    return manifest


SLEEP = {"sleep": {"seconds": 25}}


@pytest.mark.parametrize(("handler", "expected"), [(None, "yes"), (SLEEP, "late")])
@pytest.mark.parametrize("workload", [in_place, database])
def test_kustomization_is_late_for_quick_pods_only_if_they_sleep(workload, handler, expected):
    old, new = (sleeping(workload(4, 30, tag=tag), handler) for tag in (1, 2))

    assert kustomized(old, new, interval="1m") == expected


@pytest.mark.parametrize(
    ("old_handler", "new_handler", "expected"),
    [
        (SLEEP, SLEEP, "late"),
        ({"exec": {"command": ["sh", "-c", "sleep 25; kill 1"]}}, None, "late"),
        ({"exec": {"command": ["/bin/sleep", "25"]}}, None, "late"),
        ({"sleep": {"seconds": 5}}, None, "yes"),
        (None, SLEEP, "yes"),
    ],
)
def test_old_daemon_pods_sleep_before_they_stop(old_handler, new_handler, expected):
    def agent(tag, handler):
        return sleeping(labeled(m.workload("DaemonSet", "agent", spec(10, tag)), OWNER_LABELS), handler)

    base = [helm_release(timeout="1m"), agent(1, old_handler)]
    report = ask("gate --base old.json", a.running(base[1], *hosts(3)), [base[0], agent(2, new_handler)], old=base)

    assert outcome(report) == expected


# What the cluster has now


@pytest.mark.parametrize("options", ["--base old.json", "--only-new"])
@pytest.mark.parametrize(("unavailable", "expected"), [("100%", "late"), (2, "late"), (1, "yes")])
@pytest.mark.rotates("options")
def test_wait_is_old_only_if_no_more_pods_are_late(options, unavailable, expected):
    new = in_place(4, 900, tag=2, strategy={"rollingUpdate": {"maxSurge": 0, "maxUnavailable": unavailable}})

    assert outcome(ask(f"gate {options}", running(in_place(4, 900)), [new], old=[in_place(4, 900)])) == expected


@pytest.mark.parametrize("options", ["--base old.json", "--only-new"])
@pytest.mark.parametrize(("live_deadline", "expected"), [(3600, "late"), (930, "late"), (880, "yes")])
@pytest.mark.rotates("options")
def test_wait_is_old_only_by_the_live_deadline(options, live_deadline, expected):
    live, old = (in_place(2, 900, progressDeadlineSeconds=seconds) for seconds in (live_deadline, 880))
    new = in_place(2, 900, tag=2, progressDeadlineSeconds=880)

    assert outcome(ask(f"gate {options}", running(live), [new], old=[old])) == expected


@pytest.mark.parametrize(("live_unavailable", "expected"), [(1, "late"), (4, "yes")])
def test_wait_that_only_applying_the_base_causes_is_new(live_unavailable, expected):
    def workers(unavailable, tag):
        return in_place(4, 900, tag, strategy={"rollingUpdate": {"maxSurge": 0, "maxUnavailable": unavailable}})

    base = [workers(4, tag=2)]
    release = [*base, m.deployment("tiny", 1, spec(10))]

    assert outcome(ask("gate --base old.json", running(workers(live_unavailable, 1)), release, old=base)) == expected


def with_sysctl(cpu, name="net.core.somaxconn"):
    """Return a workload with a sysctl that its kubelet may refuse."""
    return m.deployment("web", 1, spec(cpu, securityContext={"sysctls": [{"name": name, "value": "1024"}]}))


def beside_other_change(cluster, manifest):
    release = [manifest, m.deployment("tiny", 1, spec(10, nodeSelector={"kubernetes.io/hostname": "b1"}))]
    return ask("gate --base old.json", cluster, release, old=[manifest])["verdict"]


def test_doubt_that_only_applying_the_base_brings_to_a_running_workload_counts():
    cluster = deployment("web", ["a1"], 100)

    assert beside_other_change(cluster, with_sysctl(50)) == "unknown"
    assert beside_other_change(cluster, with_sysctl(50, "net.ipv4.tcp_syncookies")) == "yes"


def test_doubt_about_a_workload_that_is_not_deployed_stays_excused():
    assert beside_other_change(deployment("filler", hosts(3)), with_sysctl(50)) == "yes"


@pytest.mark.parametrize(("live_node", "expected"), [("a1", "unknown"), ("d1", "yes")])
def test_doubt_that_a_restart_has_too_stays_excused(live_node, expected):
    def web(cpu, node):
        return m.deployment(
            "web", 1, spec(cpu, nodeSelector={"kubernetes.io/hostname": node}, tolerations=[{"operator": "Exists"}])
        )

    full_disk = tainted_node("d1", "node.kubernetes.io/disk-pressure")
    live = s.observed(web(100, live_node), OLD, replicas=1)
    cluster = [full_disk, live, *revision(live, "old", live["spec"]["template"]["spec"], [live_node])]

    assert beside_other_change(cluster, web(50, "d1")) == expected


@pytest.mark.parametrize("options", ["", "--base old.json"])
@pytest.mark.parametrize(
    ("tag", "settings", "expected"),
    [(2, {}, "unknown"), (1, {}, "yes"), (2, LEGACY, "yes"), (2, {"upgrade": {"disableWait": True}}, "yes")],
)
def test_helm_4_waits_for_the_pods_that_on_delete_keeps(options, tag, settings, expected):
    def agent(tag):
        return labeled(m.workload("DaemonSet", "agent", spec(10, tag), updateStrategy=ON_DELETE), OWNER_LABELS)

    base, release = ([helm_release(**settings), agent(each)] for each in (1, tag))
    report = ask(f"gate {options}", a.running(agent(1), *hosts(3)), release, old=base)

    assert (report["verdict"], named_by("helm-wait-times-out", report)) == (expected, ["agent"] * (expected != "yes"))


@pytest.mark.parametrize(
    ("node_count", "grace", "expected"), [(11, 30, "yes"), (60, 30, "yes"), (61, 30, "late"), (11, 31, "late")]
)
def test_daemon_set_is_not_assumed_to_use_the_default_grace_period(node_count, grace, expected):
    def agent(tag):
        pod_spec = spec(10, tag, terminationGracePeriodSeconds=grace)
        return labeled(m.workload("DaemonSet", "agent", pod_spec), OWNER_LABELS)

    further = [m.node(f"n{index}") for index in range(node_count - 3)]
    cluster = [*further, *a.running(agent(1), *hosts(3), *(node["metadata"]["name"] for node in further))]

    report = ask("gate --base old.json", cluster, [helm_release(), agent(2)], old=[helm_release(), agent(1)])

    assert outcome(report) == expected
    assert bool(named_by("long-wait", report)) == (expected == "yes")
