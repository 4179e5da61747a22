"""Scenarios for HTTP extenders with scripted replies."""

from __future__ import annotations

from tools.recorder.scenarios import api, draw, draw_small
from tools.recorder.scenarios.api import (
    ZONE,
    Json,
    first_container,
    name_of,
    names_of,
    present,
)
from tools.recorder.scenarios.draw import APPS, ZONES
from tools.recorder.scenarios.rng import Rng

_RESOURCE = "example.com/dev"
_UNUSUAL_BODIES = (
    "",
    "{",
    "null",
    "[]",
    "{}",
    '{"nodenames":["n0"]}',
    '{"NodeNames":[]}',
    '{"Nodes":null}',
    '[{"host":"n0","score":5}]',
    '{"NodeNameToMetaVictims":{}}',
    '{"Error":"from body"}',
)


def scripted_replies(rng: Rng) -> Json:
    """Cover every extender verb, managed resources, timeouts, errors, and malformed replies."""
    nodes = _nodes(rng)
    bound = _bound_pods(rng, nodes)
    objects = nodes + bound
    if rng.chance(0.4):
        objects.append(api.max_unavailable_pdb("b", api.match_app(rng.choice(APPS)), rng.pick(0, 1)))
    extenders: list[Json] = []
    replies = []
    for _ in range(rng.pick(1, 1, 2, 2, 3)):
        extender, verbs = _extender(rng, extenders)
        extenders.append(extender)
        for verb in verbs:
            replies += [_reply(rng, extender, verb, nodes, bound) for _ in range(rng.pick(0, 1, 1, 2))]
    if not replies:
        replies.append({"url": extenders[0]["urlPrefix"], "verb": "filter"})
    pods = [_pending_pod(rng, f"p{index}", nodes) for index in rng.indexes(1, 4)]
    config = api.config(extenders=extenders)
    roll = rng.random()
    if roll < 0.1:
        config["profiles"] = [api.profile({"score": api.disable("*")})]
    elif roll < 0.15:
        config["profiles"] = [api.profile({"multiPoint": api.disable("DynamicResources")})]
    return api.scenario(objects, pods, config, simulate=rng.chance(0.5), extenderReplies=replies)


def _nodes(rng: Rng) -> list[Json]:
    nodes = [
        api.node(
            f"n{index}",
            rng.pick("2", "4", "8"),
            labels={ZONE: ZONES[index % 3], "disk": rng.pick("ssd", "hdd")},
            **rng.optional(0.15, taints=[api.taint("dedicated", "a")]),
        )
        for index in rng.indexes(1, 6)
    ]
    for node in nodes:
        status = node["status"]
        if rng.chance(0.5):
            status["images"] = [{"names": [api.IMAGE], "sizeBytes": rng.pick(60, 300, 900) * 2**20}]
        if rng.chance(0.6):
            status["capacity"][_RESOURCE] = str(rng.randint(0, 3))
            status["allocatable"] = dict(status["capacity"])
    return nodes


def _bound_pods(rng: Rng, nodes: list[Json]) -> list[Json]:
    busy = rng.chance(0.5)
    pods: list[Json] = []
    for node in nodes:
        max_count = rng.randint(1, 5) if busy else rng.randint(0, 2)
        for cpu in draw_small.fitting_cpu_requests(rng, node, max_count, [500, 1000, 1500, 2000]):
            pod = api.pod(
                f"v{len(pods):02d}",
                cpu,
                priority=rng.pick(0, 1, 5, 10),
                node_name=name_of(node),
                app=rng.choice(APPS),
                started=api.start_time(len(pods) * 7 % 90),
            )
            pods.append(pod)
    return pods


def _pending_pod(rng: Rng, name: str, nodes: list[Json]) -> Json:
    pod = api.pod(name, rng.pick("500m", "1", "2", "3", "4"), priority=rng.pick(0, 20, 100), app=rng.pick("hi", "web"))
    if rng.chance(0.4):
        resources = first_container(pod)["resources"]
        resources["limits"] = {_RESOURCE: rng.pick("1", "1", "2", "9")}
        resources["requests"] |= resources["limits"]
    if rng.chance(0.1):
        pod["spec"]["tolerations"] = api.tolerate("dedicated")
    if rng.chance(0.12):
        pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes)}
    if rng.chance(0.08):
        pod["spec"]["preemptionPolicy"] = "Never"
    return pod


def _extender(rng: Rng, earlier: list[Json]) -> tuple[Json, list[str]]:
    """Draw an extender and its verbs. At most one extender binds, and at most one manages a resource."""
    index = len(earlier)
    url = f"http://ext-{'abc'[index]}.example:{8000 + index}/sched" + rng.pick("", "", "/", "/v1", "//")
    extender: Json = {"urlPrefix": url, "nodeCacheCapable": rng.chance(0.5)}
    verbs = rng.subset(["filter", "prioritize", "preempt"], 1)
    if rng.chance(0.75) and "filter" not in verbs:
        verbs.append("filter")
    if rng.chance(0.3) and not any("bindVerb" in other for other in earlier):
        verbs.append("bind")
    for verb in verbs:
        extender[f"{verb}Verb"] = rng.pick(verb, verb, f"do-{verb}")
    if "prioritize" in verbs:
        extender["weight"] = rng.pick(1, 1, 2, 5, 10)
    if rng.chance(0.3):
        extender["ignorable"] = True
    if rng.chance(0.3) and not any("managedResources" in other for other in earlier):
        resource = rng.pick(_RESOURCE, _RESOURCE, "example.com/none")
        extender["managedResources"] = [{"name": resource, **rng.optional(0.5, ignoredByScheduler=True)}]
    if rng.chance(0.04):
        extender["httpTimeout"] = "100ms"
    return extender, verbs


def _reply(rng: Rng, extender: Json, verb: str, nodes: list[Json], bound: list[Json]) -> Json:
    reply: Json = {"url": extender["urlPrefix"], "verb": verb}
    if rng.chance(0.4):
        reply["pods"] = rng.pick(
            {"prefix": "p"},
            {"names": ["p0"]},
            {"names": ["p1", "p2"]},
            {"labels": {"app": "hi"}},
            {"labels": {"app": "web"}},
            {"not": {"names": ["p0"]}},
        )
    roll = rng.random()
    if roll < 0.5 and "httpTimeout" in extender:
        reply["delayMs"] = 400
    elif roll < 0.06:
        reply["status"] = rng.pick(500, 404, 204, 302)
    elif roll < 0.12 and verb in ("filter", "bind"):
        reply["error"] = rng.pick("no license", 'backend down: "x"')
    elif roll < 0.16:
        reply["body"] = rng.choice(_UNUSUAL_BODIES)
    else:
        reply |= _node_results(rng, verb, nodes, bound)
    return reply


def _node_results(rng: Rng, verb: str, nodes: list[Json], bound: list[Json]) -> Json:
    results: Json = {"nodes": [_node_rule(rng, verb, nodes) for _ in rng.indexes(1, 3)]}
    if verb == "filter":
        if rng.chance(0.25):
            results["order"] = "reverse"
        if rng.chance(0.08):
            results["form"] = rng.pick("nodes", "names", "none")
    if verb != "bind" and rng.chance(0.06):
        if verb == "preempt":
            results["extra"] = ["default/" + rng.pick("ghost", rng.choice(names_of(bound) or ["v00"]))]
        else:
            results["extra"] = [rng.pick("ghost", draw.name_from(rng, nodes))]
    return results


def _node_rule(rng: Rng, verb: str, nodes: list[Json]) -> Json:
    matcher = rng.pick(
        {"names": [draw.name_from(rng, nodes)]},
        {"names": [draw.name_from(rng, nodes), draw.name_from(rng, nodes)]},
        {"labels": {"disk": "ssd"}},
        {"labels": {ZONE: rng.choice(ZONES)}},
        {"not": {"labels": {"disk": "ssd"}}},
        None,
    )
    rule = present(match=matcher)
    if verb == "filter":
        rule |= _filter_result(rng)
    elif verb == "prioritize":
        rule |= {"drop": True} if rng.chance(0.1) else {"score": rng.pick(0, 1, 2, 3, 5, 7, 9, 10, 10, 100, -3)}
    elif verb == "preempt":
        roll = rng.random()
        if roll < 0.3:
            rule["drop"] = True
        elif roll < 0.8:
            rule["victims"] = rng.pick("first", "last", "none", "all")
        if rng.chance(0.3):
            rule["pdb"] = rng.pick(0, 1, 5)
    return rule


def _filter_result(rng: Rng) -> Json:
    roll = rng.random()
    if roll < 0.4:
        return {"fail": rng.pick("no gpu left", "device busy", "quota", "a, b")}
    if roll < 0.65:
        return {"unresolvable": rng.pick("wrong driver", "never", "quota")}
    if roll < 0.75:
        return {"fail": "f", "unresolvable": "u"}
    if roll < 0.83:
        return {"drop": True}
    if roll < 0.9:
        return {"fail": "kept but failed", "keep": True}
    return {}
