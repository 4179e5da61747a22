"""Generate a tight cluster, trouble that it is already in, and a release or drain. A seed fixes all three."""

import copy
import random

from tests.support import manifests as m

NAMESPACES = ("shop", "ops")
"""Quotas apply only in the first."""
PRIORITIES = {"low": -10, "standard": 100, "high": 1000}
BROKEN_TAG = "broken"
"""A pod with this image tag never becomes ready."""
WORKLOAD_KINDS = ("DaemonSet", "StatefulSet", "Deployment", "Job")

_NODE_CPU = (2000, 3000, 4000)


def key(item):
    return f"{item['metadata']['namespace']}/{item['kind']}/{item['metadata']['name']}"


def pod_spec(workload):
    return workload["spec"]["template"]["spec"]


def size_field(workload):
    return "parallelism" if workload["kind"] == "Job" else "replicas"


def cluster(seed):
    """Return the nodes, classes and workloads, which request 60% to 95% of the cpu."""
    rng = random.Random(f"cluster {seed}")
    usual_cpu = rng.choice(_NODE_CPU)
    zones = "abc"[: rng.choice((2, 3, 3))]
    sizes = [usual_cpu if rng.random() < 0.75 else rng.choice(_NODE_CPU) for _ in range(rng.randint(3, 5))]
    nodes = [m.node(f"n{index}", zones[index % len(zones)], cpu) for index, cpu in enumerate(sizes)]
    classes = [m.priority_class(name, value) for name, value in PRIORITIES.items()]
    workloads = [_daemon_set(rng, "agent")] if rng.random() < 0.55 else []
    free_cpu = sum(sizes) * rng.uniform(0.6, 0.95) - sum(_cpu(item) * len(nodes) for item in workloads)
    makers = [(_deployment, name) for name in ("web", "api", "cart", "search", "mail", "feed")]
    for position, maker, name, chance in ((1, _stateful_set, "db", 0.55), (3, _job, "index", 0.2)):
        if rng.random() < chance:
            makers.insert(position, (maker, name))
    for maker, name in makers:
        for _ in range(4):
            item = maker(rng, name, len(nodes))
            if (cpu := _cpu(item) * item["spec"][size_field(item)]) <= free_cpu:
                free_cpu -= cpu
                workloads.append(item)
                break
    return [*nodes, *classes, m.storage_class(), *workloads]


def policies(seed, objects):
    """Return what was added after the pods started: PDBs, a quota and a default PriorityClass."""
    rng = random.Random(f"policies {seed}")
    result = []
    replicated = _of_kind(objects, "Deployment", "StatefulSet")
    for item in replicated:
        replicas = item["spec"]["replicas"]
        if rng.random() < (0.5 if replicas > 1 else 0.1):
            rule = rng.choice(
                [{"maxUnavailable": value} for value in (1, 1, 1, 2, "30%")]
                + [{"minAvailable": value} for value in (1, max(replicas - 1, 1), "50%")]
            )
            if rng.random() < 0.25:
                rule["unhealthyPodEvictionPolicy"] = "AlwaysAllow"
            result.append(m.pdb(item["metadata"]["name"], **rule))
            result[-1]["metadata"]["namespace"] = item["metadata"]["namespace"]
    limited = [item for item in replicated if item["metadata"]["namespace"] == NAMESPACES[0]]
    if limited and rng.random() < 0.3:
        factor = rng.choice((1, 1.1, 1.25, 1.5, 2))
        cpu = sum(_cpu(item) * item["spec"]["replicas"] for item in limited)
        pods = sum(item["spec"]["replicas"] for item in limited)
        hard = {"requests.cpu": f"{int(cpu * factor)}m"} if rng.random() < 0.7 else {"pods": str(int(pods * factor))}
        result.append(m.quota(hard))
    if rng.random() < 0.08:
        result.append(m.priority_class("fallback", 50, globalDefault=True))
    return result


def change(seed, objects):
    """Return the trouble, the manifest that causes it, and either `release` or `drain`."""
    rng = random.Random(f"change {seed}")
    workloads = {key(item): item for item in _of_kind(objects, "Deployment", "StatefulSet", "DaemonSet")}
    troubled = rng.choice(_of_kind(objects, "Deployment", "StatefulSet"))
    trouble = _pick(rng, {"": 12, "unready": 2, "broken": 2, "too-big": 1, "in-flight": 2, "paused": 1})
    if trouble == "paused" and troubled["kind"] != "Deployment":
        trouble = "unready"
    result = {"trouble": trouble, "troubled": key(troubled), "earlier": None, "edits": []}
    if trouble not in ("", "unready"):
        result["earlier"] = earlier = copy.deepcopy(troubled)
        _set_tag(earlier, BROKEN_TAG if trouble == "broken" else "2")
        if trouble == "too-big":
            _set_cpu(earlier, max(_NODE_CPU) + 500)
    nodes = [node["metadata"]["name"] for node in _of_kind(objects, "Node")]
    if rng.random() < 0.3:
        return result | {"drain": sorted(rng.sample(nodes, 2 if len(nodes) > 3 and rng.random() < 0.2 else 1))}

    names = rng.sample(sorted(workloads), min(len(workloads), _pick(rng, {1: 3, 2: 4, 3: 2, 4: 1})))
    if trouble and key(troubled) not in names and rng.random() < 0.85:
        names[0] = key(troubled)
    release = []
    for name in names:
        item = copy.deepcopy(workloads[name])
        if name == key(troubled) and result["earlier"] and rng.random() < 0.55:
            edits = [rng.choice(("rollback", "rollback", "more", "fewer"))]
            item = item if edits == ["rollback"] else copy.deepcopy(result["earlier"])
        else:
            edits = sorted({_pick(rng, _EDITS[item["kind"]]) for _ in range(_pick(rng, {1: 3, 2: 2}))})
        if trouble == "paused" and name == key(troubled):
            item["spec"]["paused"] = rng.random() < 0.5
        for edit in edits:
            _edit(rng, item, edit)
        result["edits"] += [f"{name} {edit}" for edit in edits]
        release.append(item)
    if rng.random() < 0.15:
        maker = rng.choice((_deployment, _stateful_set, _job, lambda rng, name, _: _daemon_set(rng, name)))
        release.append(maker(rng, "extra", 2))
        result["edits"].append(f"{key(release[-1])} new")
    return result | {"release": release}


_EDITS = {
    "Deployment": {"image": 8, "bigger": 3, "smaller": 1, "more": 3, "fewer": 2, "strategy": 1, "spread": 1,
                   "priority": 0.7, "pause": 0.4},
    "StatefulSet": {"image": 5, "bigger": 3, "more": 2, "fewer": 1, "partition": 1.5, "on-delete": 0.4},
    "DaemonSet": {"image": 3, "bigger": 3, "strategy": 1, "one-zone": 0.5},
}  # fmt: skip


def _edit(rng, item, edit):
    spec = item["spec"]
    match edit:
        case "bigger" | "smaller":
            factor = rng.choice((1.2, 1.5, 2)) if edit == "bigger" else 0.6
            _set_cpu(item, round(_cpu(item) * factor))
        case "more":
            spec["replicas"] += rng.choice((1, 1, 2, 3))
        case "fewer":
            spec["replicas"] = max(1, spec["replicas"] - rng.choice((1, 2)))
        case "strategy" if item["kind"] == "DaemonSet":
            spec["updateStrategy"] = _daemon_set_strategy(rng)
        case "strategy":
            spec["strategy"] = _deployment_strategy(rng)
        case "spread":
            pod_spec(item).update(rng.choice((m.one_per_node, m.zone_spread))(item["metadata"]["name"]))
        case "priority":
            pod_spec(item)["priorityClassName"] = "high"
        case "pause":
            spec["paused"] = True
        case "partition":
            spec["updateStrategy"] = _rolling(partition=rng.randint(1, max(1, spec["replicas"] - 1)))
        case "on-delete":
            spec["updateStrategy"] = {"type": "OnDelete"}
        case "one-zone":
            pod_spec(item)["nodeSelector"] = {m.ZONE: "a"}
    if edit not in ("more", "fewer", "rollback"):
        _set_tag(item, "3")


def _deployment(rng, name, node_count):
    spec = _pod_spec(rng, (200, 300, 500, 700, 900, 1200))
    replicas = _pick(rng, {1: 2, 2: 4, 3: 3, 4: 2, 6: 1})
    placement = _pick(rng, {"": 6, "one-per-node": 1.3, "zones": 1.5, "host-port": 0.3})
    if placement == "zones":
        spec |= m.zone_spread(name, **({"matchLabelKeys": ["pod-template-hash"]} if rng.random() < 0.4 else {}))
    elif placement == "one-per-node":
        spec |= m.one_per_node(name)
    elif placement == "host-port":
        spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 8000 + sum(name.encode())}]
    if placement in ("one-per-node", "host-port"):
        replicas = min(replicas, node_count)
    namespace = _pick(rng, dict(zip(NAMESPACES, (3, 1), strict=True)))
    return m.deployment(name, replicas, spec, namespace=namespace, strategy=_deployment_strategy(rng))


def _deployment_strategy(rng):
    if rng.random() < 0.1:
        return {"type": "Recreate", "rollingUpdate": None}
    limits = {("25%", "25%"): 6, (1, 0): 1.5, (0, 1): 1.5, (1, 1): 1, ("50%", "50%"): 0.7, ("100%", 0): 0.5}
    surge, unavailable = _pick(rng, limits)
    return _rolling(maxSurge=surge, maxUnavailable=unavailable)


def _stateful_set(rng, name, _node_count):
    spec = _pod_spec(rng, (300, 500, 800)) | (m.one_per_node(name) if rng.random() < 0.35 else {})
    policy = _pick(rng, {"OrderedReady": 2, "Parallel": 1})
    return m.stateful_set(name, rng.choice((2, 3)), spec, zonal=rng.random() < 0.6, podManagementPolicy=policy)


def _daemon_set(rng, name):
    spec = _pod_spec(rng, (100, 150, 250))
    if rng.random() < 0.5:
        spec["priorityClassName"] = "system-node-critical"
    return m.workload("DaemonSet", name, spec, NAMESPACES[1], updateStrategy=_daemon_set_strategy(rng))


def _daemon_set_strategy(rng):
    surge, unavailable = _pick(rng, {(0, 1): 3, (0, "50%"): 2, (1, 0): 1})
    return _rolling(maxSurge=surge, maxUnavailable=unavailable)


def _job(rng, name, _node_count):
    spec = _pod_spec(rng, (300, 600)) | {"restartPolicy": "Never"}
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    fields = {"parallelism": rng.choice((1, 2)), "completions": 10, "template": template}
    return m.manifest("batch/v1", "Job", name, NAMESPACES[1], spec=fields)


def _pod_spec(rng, cpu_choices):
    spec = m.pod_spec(rng.choice(cpu_choices), terminationGracePeriodSeconds=_pick(rng, {30: 6, 10: 1, 60: 1}))
    if priority := _pick(rng, {"": 8, "low": 0.7, "standard": 0.7, "high": 0.7}):
        spec["priorityClassName"] = priority
    return spec


def _rolling(**fields):
    return {"type": "RollingUpdate", "rollingUpdate": fields}


def _cpu(workload):
    return m.cpu_request(pod_spec(workload))


def _set_cpu(workload, millicores):
    pod_spec(workload)["containers"][0]["resources"]["requests"]["cpu"] = f"{millicores}m"


def _set_tag(workload, tag):
    pod_spec(workload)["containers"][0]["image"] = f"example.com/app:{tag}"


def _of_kind(objects, *kinds):
    return [item for item in objects if item["kind"] in kinds]


def _pick(rng, weights):
    return rng.choices(list(weights), list(weights.values()))[0]
