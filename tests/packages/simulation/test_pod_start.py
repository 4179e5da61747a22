"""A bound pod of the input starts in a simulation only if nothing keeps it from starting."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s

GATE = "gate -f m.json -c c.json --no-fixes"
SAME = m.deployment("web", 1, s.SPEC)
CORRECTED = m.deployment("web", 1, m.pod_spec(100, image="example.com/web:2"))
CORRECTED_CONTAINERS = CORRECTED["spec"]["template"]["spec"]["containers"]


def cluster(**fields):
    return [*s.BASE, s.LIVE, s.LIVE_RS, s.pod("web-1", s.LIVE_RS, **fields)]


@pytest.mark.parametrize("waiting", ["ImagePullBackOff", "CrashLoopBackOff"])
@pytest.mark.parametrize(("manifest", "verdict"), [(SAME, "no"), (CORRECTED, "yes"), (s.OTHER, "yes")])
def test_failing_pod_fails_only_the_release_of_its_own_template(ask, waiting, manifest, verdict):
    assert ask(GATE, c=cluster(waiting=waiting), m=manifest)[1]["verdict"] == verdict


@pytest.mark.parametrize("command", [GATE, "simulate -c c.json", "explain shop/pod/web-1 -c c.json"])
@pytest.mark.parametrize(("age", "verdict"), [(1, "yes"), (30, "no")])
def test_young_pod_raises_no_alarm(ask, command, age, verdict):
    assert ask(command, c=cluster(waiting="ContainerCreating", age=age), m=SAME)[1]["verdict"] == verdict


@pytest.mark.parametrize(("secret", "verdict"), [("tls", "yes"), ("other", "unknown"), ("", "no")])
def test_pod_starts_once_the_release_supplies_its_secret(ask, secret, verdict):
    objects = cluster(waiting="ContainerCreating")
    objects.append(s.event(objects[-1], "FailedMount", 'secret "tls" not found'))
    secrets = [m.manifest("v1", "Secret", secret, "shop")] if secret else []
    assert ask(GATE, c=objects, m=[SAME, *secrets])[1]["verdict"] == verdict


def test_refusal_that_is_not_simulated_fails_a_simulation_without_changes(ask):
    objects = [*s.BASE, *s.deployment("web", failure=s.DENIED)]
    reports = [ask(f"{command} -c c.json --no-fixes", c=objects)[1] for command in ("explain", "simulate")]
    assert len({report["blocked"][0]["cause"]["reason"] for report in reports}) == 1


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(("age", "code"), [(1, 0), (30, 1)])
def test_stateful_set_waits_for_a_readiness_probe(ask, command, age, code):
    live = s.observed(m.stateful_set("db", 2, s.SPEC), updateRevision="v1", replicas=2)
    pods = [s.pod("db-0", live, age=50), s.pod("db-1", live, age=age, ready=False)]
    for revision, pod in enumerate(pods):
        pod["metadata"]["labels"] = {"app": "db", "controller-revision-hash": f"v{revision}"}
    assert ask(f"{command} -c c.json --no-fixes", c=[*s.BASE, live, *pods])[0] == code


@pytest.mark.parametrize(("cpu", "code"), [(3000, 1), (90_000, 0)])
def test_repeated_drain_answers_only_for_pods_that_its_cordon_keeps_pending(ask, cpu, code):
    web, replica_set = s.deployment("web", spec=m.pod_spec(cpu))
    cordoned = s.node("a1") | {"spec": {"unschedulable": True}}
    objects = [cordoned, s.node("b1", cpu=1000), web, replica_set, s.unschedulable("web-1", replica_set)]
    assert ask("drain a1 -c c.json --no-fixes", c=objects)[0] == code


@pytest.mark.parametrize(
    ("source", "attaches"),
    [({"hostPath": {"path": "/srv"}}, False), ({"csi": {"driver": "disk", "volumeHandle": "v"}}, True)],
)
def test_new_claim_attaches_like_the_volume_that_it_will_get(ask, source, attaches):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", "shop", spec=m.CLAIM_SPEC)
    spec = {key: m.CLAIM_SPEC[key] for key in ("accessModes", "storageClassName")}
    spec |= {"capacity": {"storage": "1Ti"}, "claimRef": {"namespace": "shop", "name": "data"}, **source}
    release = [
        m.manifest("v1", "PersistentVolume", "data", spec=spec),
        claim,
        m.workload("DaemonSet", "agent", s.with_pvc("data")),
    ]
    _, report = ask(GATE, c=[*s.BASE, s.node("a2")], m=release)
    assert any(finding["code"] == "multi-attach" for finding in report["findings"]) == attaches


@pytest.mark.parametrize(("selector", "owner"), [({}, "ReplicaSet"), ({"pool": "gone"}, "Deployment")])
def test_old_pod_is_traced_to_the_template_that_has_its_setting(ask, selector, owner):
    web, _ = s.deployment("web", spec=m.pod_spec(200, nodeSelector=selector))
    _, old = s.deployment("web", spec=m.pod_spec(100, nodeSelector={"pool": "gone"}))
    _, report = ask("explain -c c.json --no-fixes", c=[*s.BASE, web, old, s.unschedulable("web-1", old)])
    assert report["blocked"][0]["cause"]["settings"][0]["object"]["kind"] == owner


def rollout_that_waits_for_its_disk(nodes, age):
    """The old pod runs on a1, and the new one waits on a2. No Event says why."""
    claim = s.pvc("data", volumeName="disk")
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    volume = m.zonal_volume(claim, "a")
    volume["metadata"]["name"] = "disk"
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"attachRequired": True})
    _, old = s.deployment("web", spec=s.with_pvc("data"))
    old["metadata"] |= {"name": "web-old", "uid": "web-old"}
    web, new = s.deployment("web", spec=s.with_pvc("data") | {"containers": CORRECTED_CONTAINERS})
    for replica_set, template_hash in ((old, "old"), (new, "abc")):
        replica_set["spec"]["template"]["metadata"]["labels"]["pod-template-hash"] = template_hash
    pods = [s.pod("web-1", old), s.pod("web-2", new, on="a2", age=age, waiting="ContainerCreating")]
    return [*nodes, m.storage_class(), driver, claim, volume, web, old, new, *pods]


@pytest.mark.parametrize("node", [s.node, m.node], ids=["with heartbeats", "without any clock"])
@pytest.mark.parametrize("age", [1, 20])
def test_waiting_pod_starts_once_the_old_pod_releases_the_disk(ask, node, age):
    objects = rollout_that_waits_for_its_disk([node("a1"), node("a2")], age)
    recreate = '--strategic-patch shop/deploy/web={"spec":{"strategy":{"type":"Recreate"}}}'

    exit_codes = [ask(f"simulate -c c.json --no-fixes {change}", c=objects)[0] for change in ("", recreate)]

    assert exit_codes == [1, 0]
