"""Scenarios for the scheduling queue: which events requeue a pending pod, and when it is retried."""

from __future__ import annotations

from functools import partial

from tools.recorder.scenarios import api, device_api, draw, storage_api
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    first_container,
    name_of,
    names_of,
    present,
    set_requests,
)
from tools.recorder.scenarios.draw import APPS, ZONES
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.timeline import Timeline

_OBSTACLES = (
    "cpu",
    "taint",
    "affinity",
    "selector",
    "gate",
    "anti-affinity",
    "spread",
    "host port",
    "pvc",
    "resource claim",
    "one node",
    "none",
    "too large",
)


def cluster_events(rng: Rng) -> Json:
    """Cover requeuing, backoff, and flushes while random changes help or hinder pending pods."""
    nodes = [_initial_node(rng, index) for index in range(rng.pick(0, 1, 1, 2, 2, 3, 3, 4, 5))]
    bound = _bound_pods(rng, nodes)
    node_names = names_of(nodes) or ["n0"]
    obstacles = rng.subset(_OBSTACLES, 1, 5)
    timeline = Timeline()
    for index in rng.indexes(1, 9):
        timeline.create(_pending_pod(rng, index, rng.choice(obstacles), node_names))
        if rng.chance(0.35):
            timeline.now += rng.pick(0.3, 1, 1, 2, 5, 14)
    pending = timeline.created("Pod")
    _add_changes(rng, timeline, node_names, pending, bound)
    timeline.sort()
    scenario = timeline.scenario(nodes + bound, world={})
    if rng.chance(0.3):
        scenario["until"] = timeline.now + rng.pick(10, 60, 340, 400)
    if rng.chance(0.12):
        scenario["world"]["bindError"] = [f"default/{draw.name_from(rng, pending)}" for _ in range(2)]
        scenario.setdefault("until", timeline.now + 30)
    if rng.chance(0.15):
        scenario["config"] = api.config(
            podInitialBackoffSeconds=rng.pick(1, 2, 5), podMaxBackoffSeconds=rng.pick(5, 10, 60)
        )
    if rng.chance(0.08):
        scenario["featureGates"] = {"SchedulerPopFromBackoffQ": False}
        scenario.setdefault("until", timeline.now + 60)
    return scenario


def _initial_node(rng: Rng, index: int) -> Json:
    return api.node(
        f"n{index}",
        rng.pick("1", "2", "4"),
        pods=rng.pick("20", "3"),
        labels={ZONE: ZONES[index % 3], **present(disk=rng.pick("ssd", "hdd") if rng.chance(0.5) else None)},
        taints=[api.taint("dedicated", rng.choice("ab"), rng.pick("NoSchedule", "NoExecute"))]
        if rng.chance(0.3)
        else None,
        unschedulable=rng.chance(0.1),
    )


def _bound_pods(rng: Rng, nodes: list[Json]) -> list[Json]:
    pods: list[Json] = []
    for node_name in names_of(nodes):
        for _ in rng.indexes(0, 3):
            pod = api.pod(
                f"e{len(pods):02d}",
                rng.pick(None, "200m", "500m", "1"),
                priority=rng.pick(0, 10),
                node_name=node_name,
                app=rng.choice(APPS),
                grace=rng.pick(None, 0, 5, 30),
                started=api.start_time(len(pods) * 5 % 90),
            )
            pods.append(pod)
    return pods


def _pending_pod(rng: Rng, index: int, obstacle: str, node_names: list[str]) -> Json:
    app = rng.choice(APPS)
    pod = api.pod(f"q{index:02d}", rng.pick(None, "100m", "500m", "1"), app=app)
    spec = pod["spec"]
    match obstacle:
        case "cpu":
            set_requests(pod, cpu=rng.pick("1", "2", "3", "1500m"))
        case "too large":
            set_requests(pod, cpu=rng.pick("5", "8"))
        case "taint":
            spec["tolerations"] = [{"operator": "Equal", **api.taint("dedicated", rng.choice("ab"))}]
        case "selector":
            spec["nodeSelector"] = rng.pick({"disk": "ssd"}, {"disk": "nvme"}, {ZONE: "z9"})
        case "affinity":
            spec["affinity"] = api.required_pod_affinity(
                "podAffinity", rng.pick(HOSTNAME, ZONE), rng.pick(*APPS, "later")
            )
        case "anti-affinity":
            spec["affinity"] = api.required_pod_affinity("podAntiAffinity", rng.pick(HOSTNAME, ZONE), rng.choice(APPS))
        case "spread":
            constraint = api.spread(1, rng.pick(HOSTNAME, ZONE), app=app)
            spec["topologySpreadConstraints"] = [constraint | rng.optional(0.3, minDomains=3)]
        case "gate":
            spec["schedulingGates"] = api.named(*rng.subset(["example.com/a", "example.com/b"], 1))
        case "one node":
            spec["nodeSelector"] = {HOSTNAME: rng.choice(node_names)}
        case "pvc":
            spec["volumes"] = [storage_api.pvc_volume(f"pvc{index}")]
        case "resource claim":
            spec["resourceClaims"] = [device_api.reference("x", f"claim{index}")]
    spec["priority"] = rng.pick(0, 0, 0, 5, 50, -1)
    if obstacle == "host port":
        first_container(pod)["ports"] = [{"containerPort": 80, "hostPort": rng.pick(80, 8080)}]
    return pod


def _add_changes(rng: Rng, timeline: Timeline, node_names: list[str], pending: list[Json], bound: list[Json]) -> None:
    specs = [pod["spec"] for pod in pending]
    missing_pvcs = [spec["volumes"][0]["persistentVolumeClaim"]["claimName"] for spec in specs if "volumes" in spec]
    missing_claims = [spec["resourceClaims"][0]["resourceClaimName"] for spec in specs if "resourceClaims" in spec]
    for _ in rng.indexes(1, 8):
        timeline.now += rng.pick(0, 0.5, 1, 1, 2, 3, 5, 10, 29, 61)
        roll = rng.random()
        pod_name = draw.name_from(rng, pending)
        node_name = rng.choice(node_names)
        _change_node_or_pod(rng, timeline, roll, node_name, pod_name, bound)
        if missing_pvcs and rng.chance(0.5):
            _provide_pvc(rng, timeline, missing_pvcs.pop())
        if missing_claims and rng.chance(0.5):
            _provide_resource_claim(rng, timeline, missing_claims.pop(), node_name)


def _added_node(rng: Rng, name: str) -> Json:
    return api.node(
        name,
        rng.pick("1", "2", "4", "8"),
        labels={ZONE: rng.pick(*ZONES, "z9"), "disk": rng.pick("ssd", "nvme", "hdd")},
        taints=[api.taint("dedicated", rng.choice("abc"))] if rng.chance(0.3) else None,
    )


def _change_node_or_pod(
    rng: Rng, timeline: Timeline, roll: float, node_name: str, pod_name: str, bound: list[Json]
) -> None:
    patch_node = partial(timeline.patch, "Node", node_name)
    patch_pod = partial(timeline.patch, "Pod", namespace="default")
    if roll < 0.16:
        timeline.create(_added_node(rng, f"x{len(timeline.events)}"))
    elif roll < 0.26 and bound:
        timeline.delete("Pod", draw.name_from(rng, bound))
    elif roll < 0.34:
        patch_node(spec={"taints": rng.pick(None, [api.taint("dedicated", "b")])})
    elif roll < 0.4:
        patch_node(metadata={"labels": {"disk": rng.pick("ssd", "nvme", "hdd", None)}})
    elif roll < 0.46:
        cpu = rng.pick("1", "2", "4", "6", "8")
        patch_node(status={"allocatable": {"cpu": cpu}, "capacity": {"cpu": cpu}})
    elif roll < 0.52:
        patch_node(spec={"unschedulable": rng.pick(None, True)})
    elif roll < 0.64:
        patch_pod(pod_name, spec={"schedulingGates": rng.pick(None, api.named("example.com/a"))})
    elif roll < 0.7:
        patch_pod(pod_name, metadata={"labels": {"app": rng.choice(APPS)}})
    elif roll < 0.74 and bound:
        patch_pod(draw.name_from(rng, bound), metadata={"labels": {"app": rng.pick(*APPS, "later")}})
    elif roll < 0.78:
        timeline.delete("Pod", pod_name)
    elif roll < 0.8:
        timeline.delete("Node", node_name)
    elif roll < 0.84:
        name = f"z{len(timeline.events)}"
        timeline.create(api.pod(name, rng.pick(None, "1"), priority=rng.pick(0, 100), app=rng.pick(*APPS, "later")))
    elif roll < 0.88 and bound:
        patch_pod(draw.name_from(rng, bound), status={"phase": rng.pick("Succeeded", "Failed")})
    elif roll < 0.92:
        patch_pod(pod_name, spec={"tolerations": api.tolerate("dedicated")})


def _provide_pvc(rng: Rng, timeline: Timeline, name: str) -> None:
    """Create a PVC that is bound either later or from the start."""
    pv = storage_api.pv(f"pv-{name}", "fast", csi=storage_api.csi_source(name, "d.example.com"))
    bound_pvc = storage_api.bind_new_pvc(pv, name)
    if rng.chance(0.5):
        timeline.create(storage_api.pvc(name, "fast"))
        timeline.now += rng.pick(0, 1, 4)
        timeline.create(pv)
        timeline.now += rng.pick(0, 1)
        timeline.patch(
            "PersistentVolumeClaim",
            name,
            namespace="default",
            metadata={"annotations": {storage_api.BIND_COMPLETED: "yes"}},
            spec={"volumeName": name_of(pv)},
            status={"phase": "Bound"},
        )
    else:
        timeline.create(pv)
        timeline.create(bound_pvc)


def _provide_resource_claim(rng: Rng, timeline: Timeline, name: str, node_name: str) -> None:
    driver = "dev.example.com"
    timeline.create(device_api.claim(name, [device_api.request(deviceClassName="dev")]))
    if rng.chance(0.7):
        at = timeline.now + rng.pick(0, 1)
        devices = device_api.plain_devices(rng.randint(1, 2))
        timeline.create(
            device_api.resource_slice(f"slice-{name}", node_name, devices, pool=f"pool-{name}", driver=driver), at
        )
    if not timeline.created("DeviceClass"):
        timeline.create(device_api.device_class("dev", f"device.driver == '{driver}'"), timeline.now + rng.pick(0, 2))


def queueing_hints(rng: Rng, topic: str | None = None) -> Json:
    """Cover one of the queueing hints that changed in 1.38, by default a random one."""
    topic = topic or rng.pick(
        "affinity", "anti-affinity", "existing anti-affinity", "shrinking node", "declared features", "resource claims"
    )
    pending = api.pod("p", "3", priority=10, app="web")
    timeline = Timeline()
    timeline.create(pending, at=0)
    timeline.now = rng.pick(0.5, 4, 15)
    if topic == "shrinking node":
        objects = _shrink_nominated_node(rng, timeline)
    elif topic == "declared features":
        objects = _declare_features(rng, timeline, pending)
    elif topic == "resource claims":
        objects = _release_device(rng, timeline, pending)
    else:
        objects = _change_selected_pods(rng, timeline, pending, topic)
    return timeline.scenario([api.node("n0"), *objects], until=rng.pick(90, 400))


def _shrink_nominated_node(rng: Rng, timeline: Timeline) -> list[Json]:
    victims = [
        api.pod(f"e{index}", "2", node_name=f"n{index}", priority=index, grace=rng.pick(30, 60)) for index in range(2)
    ]
    timeline.patch("Node", "n0", status={"allocatable": {"cpu": rng.pick("2", "2500m", "3")}})
    return [api.node("n1"), *victims]


def _declare_features(rng: Rng, timeline: Timeline, pending: Json) -> list[Json]:
    device_api.use_claims(pending, "c")
    needed = device_api.OPTIONAL_OPERATIONS
    unrelated = device_api.EXTRA_RESOURCES
    timeline.patch("Node", "n0", status={"declaredFeatures": rng.pick([needed], [unrelated], [unrelated, needed])})
    resource_slice = device_api.resource_slice("s", "n0", api.named("d0"), skipNodeOperations=["*"])
    return [device_api.device_class(), resource_slice, device_api.claim("c")]


def _release_device(rng: Rng, timeline: Timeline, pending: Json) -> list[Json]:
    device_api.use_claims(pending, "c")
    timeline.create(device_api.claim("c"))
    timeline.create(device_api.claim("unrelated"), at=25)
    if rng.pick(True, False):
        timeline.delete("ResourceClaim", "h", at=40)
    else:
        timeline.patch("ResourceClaim", "h", at=40, status=None)
    resource_slice = device_api.resource_slice("s", "n0", api.named("d0"))
    return [device_api.device_class(), resource_slice, device_api.allocated_claim("h", "n0")]


def _change_selected_pods(rng: Rng, timeline: Timeline, pending: Json, topic: str) -> list[Json]:
    """Create, relabel, or delete pods inside and outside the namespaces that an affinity term selects."""
    objects = [api.namespace(name, {"team": team}) for name, team in (("default", "x"), ("a", "x"), ("b", "y"))]
    team_selector = {"matchLabels": {"team": "x"}}
    selector = rng.pick(team_selector, team_selector, api.match_expression("team", "NotIn", ["y"]))
    kind = "podAffinity" if topic == "affinity" else "podAntiAffinity"
    affinity_to = partial(api.required_pod_affinity, kind, HOSTNAME, namespaceSelector=selector)
    existing_affinity = None
    if topic == "existing anti-affinity":
        existing_affinity = affinity_to("web")
    else:
        pending["spec"]["affinity"] = affinity_to("db")
    for namespace in rng.subset(["a", "b", "unlisted"], 2):
        pod = api.pod("db", node_name="n0", priority=100, namespace=namespace, app="db", affinity=existing_affinity)
        if topic == "affinity":
            timeline.create(pod)
        else:
            objects.append(pod)
            if topic == "anti-affinity" and rng.chance(0.4):
                timeline.patch("Pod", "db", namespace=namespace, metadata={"labels": {"app": "old"}})
            else:
                timeline.delete("Pod", "db", namespace=namespace, grace=0)
        timeline.now += 12
    return objects
