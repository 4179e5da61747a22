"""Random scheduling constraints: selectors, affinity, tolerations, topology spread, and host ports."""

from __future__ import annotations

from collections.abc import Sequence

from tools.recorder.scenarios import api, draw
from tools.recorder.scenarios.api import (
    HOSTNAME,
    PREFERRED,
    REQUIRED,
    ZONE,
    Json,
    first_container,
)
from tools.recorder.scenarios.draw import APPS, ZONES
from tools.recorder.scenarios.rng import Rng


def label_selector(rng: Rng) -> Json:
    """Draw a selector for pod labels."""
    roll = rng.random()
    if roll < 0.55:
        return api.match_app(rng.choice(APPS))
    if roll < 0.65:
        return {"matchLabels": {"app": rng.choice(APPS), "tier": rng.choice(draw.TIERS)}}
    if roll < 0.95:
        operator = rng.pick("In", "NotIn", "Exists", "DoesNotExist")
        key = rng.pick("app", "tier", "none")
        values = rng.subset(APPS + draw.TIERS, 1, 3) if operator in ("In", "NotIn") else None
        return api.match_expression(key, operator, values)
    return {}


def _node_requirement(rng: Rng) -> Json:
    operator = rng.pick("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt", "In")
    key = rng.pick("disk", "gen", "pool", ZONE, "missing")
    if operator in ("In", "NotIn"):
        values = {
            "disk": ["ssd"],
            "gen": rng.subset(["1", "2", "3"], 1),
            "pool": rng.pick(["a"], [""], ["a", "b"]),
            "missing": ["v"],
            ZONE: rng.subset(ZONES, 1, 2),
        }
        return api.requirement(key, operator, values[key])
    if operator in ("Gt", "Lt"):
        return api.requirement("gen", operator, [rng.pick("1", "2", "5", "0")])
    return api.requirement(key, operator)


def _node_term(rng: Rng) -> Json:
    term = {"matchExpressions": [_node_requirement(rng) for _ in rng.indexes(1, 2)]}
    if rng.chance(0.12):
        term["matchFields"] = [api.requirement("metadata.name", rng.pick("In", "NotIn"), [f"n{rng.randint(0, 5)}"])]
        if rng.chance(0.5):
            del term["matchExpressions"]
    return term


def node_affinity(rng: Rng) -> Json:
    """Draw a node affinity, which can be empty."""
    affinity: Json = {}
    if rng.chance(0.65):
        affinity[REQUIRED] = {"nodeSelectorTerms": [_node_term(rng) for _ in rng.indexes(1, 2)]}
    if rng.chance(0.6):
        affinity[PREFERRED] = [
            {"weight": rng.pick(1, 5, 20, 100), "preference": _node_term(rng)} for _ in rng.indexes(1, 3)
        ]
    return affinity


def tolerations(rng: Rng) -> list[Json]:
    """Draw tolerations for the taints of random nodes."""
    return [_toleration(rng) for _ in rng.indexes(1, 2)]


def _toleration(rng: Rng) -> Json:
    toleration = {"operator": "Exists"}
    if rng.chance(0.1):
        return toleration
    toleration["key"] = rng.pick("dedicated", "gpu", "spot", "level", "node.kubernetes.io/unschedulable")
    if not rng.chance(0.4):
        toleration.update(operator="Equal", value=rng.pick("a", "b", "true", "5", ""))
    if rng.chance(0.6):
        toleration["effect"] = rng.choice(draw.EFFECTS)
    return toleration


def _allows_tier_key(term: Json) -> bool:
    """Check that the term has a selector without `tier`, as the API server requires for matchLabelKeys."""
    selector = term.get("labelSelector")
    if selector is None or "tier" in selector.get("matchLabels", {}):
        return False
    return all(expression["key"] != "tier" for expression in selector.get("matchExpressions", []))


def spread(rng: Rng, app: str, topology_keys: Sequence[str] = (ZONE, HOSTNAME, "disk")) -> list[Json]:
    """Draw topology spread constraints, most of which select the app."""
    unique: dict[tuple[str, str], Json] = {}
    for _ in rng.indexes(1, 3):
        max_skew = rng.pick(1, 1, 2, 3)
        key = rng.choice(topology_keys)
        action = rng.pick("DoNotSchedule", "ScheduleAnyway")
        if (key, action) in unique:
            continue
        constraint = api.spread(max_skew, key, action)
        if rng.chance(0.9):
            constraint["labelSelector"] = api.match_app(app) if rng.chance(0.7) else label_selector(rng)
        if action == "DoNotSchedule" and rng.chance(0.25):
            constraint["minDomains"] = rng.randint(1, 4)
        for policy in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
            if rng.chance(0.25):
                constraint[policy] = rng.pick("Honor", "Ignore")
        if rng.chance(0.15) and _allows_tier_key(constraint):
            constraint["matchLabelKeys"] = ["tier"]
        unique[key, action] = constraint
    return list(unique.values())


def _pod_term(rng: Rng, app: str) -> Json:
    term = {"topologyKey": rng.pick(HOSTNAME, ZONE, ZONE, "disk")}
    if rng.chance(0.95):
        term["labelSelector"] = api.match_app(app) if rng.chance(0.3) else label_selector(rng)
    roll = rng.random()
    if roll < 0.2:
        term["namespaces"] = rng.subset(draw.NAMESPACES, 1, 2)
    elif roll < 0.4:
        term["namespaceSelector"] = rng.pick(
            {}, {"matchLabels": {"team": "x"}}, api.match_expression("team", "Exists")
        )
    if rng.chance(0.1) and _allows_tier_key(term):
        term[rng.pick("matchLabelKeys", "mismatchLabelKeys")] = ["tier"]
    return term


def host_ports(rng: Rng) -> list[Json]:
    """Draw container ports with distinct host ports."""
    ports: dict[int, Json] = {}
    for _ in rng.indexes(1, 2):
        number = rng.pick(80, 8080, 443, 9100)
        port = {"containerPort": number if rng.chance(0.5) else 5000 + rng.randint(0, 9), "hostPort": number}
        if rng.chance(0.4):
            port["protocol"] = rng.pick("TCP", "UDP", "SCTP")
        if rng.chance(0.4):
            port["hostIP"] = rng.pick("0.0.0.0", "127.0.0.1", "10.0.0.1")
        ports.setdefault(number, port)
    return list(ports.values())


def add_pod_affinity(rng: Rng, pod: Json, probability: float, required: float = 0.5, preferred: float = 0.5) -> None:
    """Sometimes add pod affinity and anti-affinity. `required` and `preferred` are the probabilities of such terms."""
    if not rng.chance(probability):
        return
    app = pod["metadata"]["labels"]["app"]
    for kind in ("podAffinity", "podAntiAffinity"):
        if not rng.chance(0.55):
            continue
        terms = {}
        if rng.chance(required):
            terms[REQUIRED] = [_pod_term(rng, app) for _ in range(rng.pick(1, 1, 2))]
        if rng.chance(preferred):
            terms[PREFERRED] = [
                {"weight": rng.pick(1, 10, 50, 100), "podAffinityTerm": _pod_term(rng, app)} for _ in rng.indexes(1, 2)
            ]
        if terms:
            pod["spec"].setdefault("affinity", {})[kind] = terms


def add_node_affinity(rng: Rng, pod: Json, probability: float) -> None:
    """Add node affinity with the given probability."""
    if rng.chance(probability) and (affinity := node_affinity(rng)):
        pod["spec"].setdefault("affinity", {})["nodeAffinity"] = affinity


def add_spread(rng: Rng, pod: Json, probability: float) -> None:
    """Add topology spread constraints with the given probability."""
    if rng.chance(probability):
        pod["spec"]["topologySpreadConstraints"] = spread(rng, pod["metadata"]["labels"]["app"])


def add_tolerations(rng: Rng, pod: Json, probability: float) -> None:
    """Add tolerations with the given probability."""
    if rng.chance(probability):
        pod["spec"]["tolerations"] = tolerations(rng)


def add_host_ports(rng: Rng, pod: Json, probability: float) -> None:
    """Add host ports with the given probability."""
    if rng.chance(probability):
        first_container(pod)["ports"] = host_ports(rng)
