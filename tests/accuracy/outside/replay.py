"""Replays a timeline on the input and checks each placement against the cluster state at that moment."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from tests.accuracy.outside.objects import Data, Pod
from tests.accuracy.outside.world import World

_NUMBER = re.compile(r"-\d+$")


def replayed(
    world: World, report: Data, before: Mapping[int, Callable[[], Iterator[str]]] | None = None
) -> Iterator[str]:
    """Replay a report's timeline and yield the problems found.

    Args:
        world: The input, which is updated to the final state.
        report: A report with a timeline.
        before: Maps an event number to a callback that runs before that event and yields problems.
    """
    state = world.state
    workload = {f"{p['namespace']}/{p['name']}": p["workload"].rpartition("default/")[2] for p in report["pods"]}
    fresh: dict[str, Pod] = {}

    def resolve(name: str) -> Pod:
        if name in world.waiting:
            return world.waiting.pop(name)
        known = base(name, workload)
        assert known in workload, f"unknown pod {name}"
        return world.made(name, workload[known])

    for number, event in enumerate(report["timeline"]):
        at = event["at"]
        name = event["pod"]
        if before and number in before:
            yield from before[number]()
        match event["event"]:
            case "Scheduled":
                pod = fresh.pop(name, None) or resolve(name)
                world.waiting.pop(name, None)
                why = list(state.forbids(pod, event["node"]))
                if why:
                    yield f"{at}: {name} ({pod.workload}) does not fit on {event['node']}: {'; '.join(why)}"
                pod.node = event["node"]
                state.put(name, pod)
            case "Preempted":
                if name not in state.pods:
                    yield f"{at}: {name} is preempted but does not exist"
                    continue
                victim = state.pods[name]
                by = event["by"]
                preemptor = world.waiting.get(by) or fresh.get(by) or resolve(by)
                fresh.setdefault(by, preemptor)
                if victim.priority >= preemptor.priority:
                    yield f"{at}: {name} ({victim.priority}) is preempted by {by} ({preemptor.priority})"
                victim.terminating = True
            case "Gone":
                if name in state.pods:
                    state.take(name)
                else:
                    yield f"{at}: {name} terminates but does not exist"


def simulation(world: World, report: Data) -> Iterator[str]:
    """Yield problems with a simulation report that has a timeline."""
    names = Counter((pod["namespace"], pod["name"]) for pod in report["pods"])
    yield from (f"{name} is reported {count} times" for name, count in names.items() if count > 1)
    over = {name for name in world.state.nodes if world.state.overcommitted(name)}
    yield from _accounted(world, report)
    yield from replayed(world, report)
    gone = {eviction["pod"] for eviction in report["evictions"]}
    yield from at_the_end(world, report["pods"], over, gone)


def _accounted(world: World, report: Data) -> Iterator[str]:
    """Check that the report accounts for every pod that the changes displace."""
    replacements = Counter(
        (_own(pod["workload"]), pod["cameFrom"]) for pod in report["pods"] if pod["origin"] == "displaced"
    )
    wanted = Counter((pod.workload, pod.node) for pod in world.displaced)
    for key in replacements.keys() | wanted.keys():
        if replacements[key] != wanted[key]:
            yield f"{replacements[key]} pods of {key[0]} are displaced from {key[1]}, expected {wanted[key]}"
    lost = {pod.full_name for pod in world.lost}
    if lost != set(report["lost"]):
        yield f"lost: {sorted(lost ^ set(report['lost']))}"
    preempted = Counter(eviction["pod"] for eviction in report["evictions"])
    reported = Counter(base(e["pod"], preempted) for e in report["timeline"] if e["event"] == "Preempted")
    if reported != preempted:
        yield f"evictions and timeline differ: {reported - preempted} {preempted - reported}"


def base(name: str, known: Container[str]) -> str:
    """Return the name of the original pod by stripping the numeric suffixes of a replacement."""
    while name not in known and _NUMBER.search(name):
        name = _NUMBER.sub("", name)
    return name


def _own(workload: str) -> str:
    return workload.removeprefix("default/")


def at_the_end(world: World, pods: Sequence[Data], over: set[str], evicted: set[str]) -> Iterator[str]:
    """Yield problems with the final state: overcommitted nodes, and lost or duplicated pods.

    Args:
        world: The final state.
        pods: The pods that the report tried to schedule.
        over: Nodes that were already overcommitted.
        evicted: Preempted pods. Those without a controller are not recreated.
    """
    state = world.state
    for name in state.nodes:
        if name not in over and (full := state.overcommitted(name)):
            yield f"{name} is overcommitted: {', '.join(full)}"
    there = Counter(pod.workload for pod in state.pods.values() if not pod.terminating)
    without = Counter(_own(pod["workload"]) for pod in pods if pod["node"] is None)
    for key, wanted in world.wanted.items():
        if key.startswith("Pod/") and f"default/{key.removeprefix('Pod/')}" in evicted:
            wanted = 0
        if there[key] + without[key] != wanted:
            yield f"{key} has {there[key]} pods and {without[key]} pending, expected {wanted} in total"
    placed = Counter((_own(pod["workload"]), pod["node"]) for pod in pods if pod["node"] is not None)
    mine = Counter((pod.workload, pod.node) for pod in state.pods.values())
    for key, count in placed.items():
        if mine[key] < count:
            yield f"{count} pods of {key[0]} are reported on {key[1]}, expected {mine[key]}"
