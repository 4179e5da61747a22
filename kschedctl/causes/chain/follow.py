"""Walk from each blocked workload to the root of its chain."""

from __future__ import annotations

from collections.abc import Iterator
from string import Template
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockedWorkload, WaitChain, WaitLink
from kschedctl.causes.blocked_cluster import BlockedCluster
from kschedctl.causes.chain.links import LINKS
from kschedctl.causes.chain.states import WorkloadStates

_MAX_LINKS: Final = 20


def with_chains(entries: list[BlockedWorkload], cluster: BlockedCluster) -> list[BlockedWorkload]:
    """Give each workload that waits for another its chain, and the settings of the root before its own."""
    walk = _Walk(WorkloadStates(cluster, entries))
    return list(map(walk.with_chain, entries))


def _identity(entry: BlockedWorkload) -> tuple[object, ...]:
    """A workload can wait for its own pods at another stage, as under a PDB."""
    return entry.workload, entry.stage, entry.cause.code


class _Walk:
    def __init__(self, states: WorkloadStates) -> None:
        self._states = states
        self._steps: dict[int, tuple[BlockedWorkload, WaitLink] | None] = {}

    def with_chain(self, entry: BlockedWorkload) -> BlockedWorkload:
        path = [entry]
        links: list[WaitLink] = []
        while len(links) < _MAX_LINKS and (step := self._step(path[-1])):
            awaited, link = step
            links.append(link)
            if _identity(awaited) in (visited := list(map(_identity, path))):
                # All members of a cycle must arrive at the same root.
                cycle = path[visited.index(_identity(awaited)) :]
                return _chained(entry, WaitChain(tuple(links), min(cycle, key=_root_order), is_cycle=True))
            path.append(awaited)
        return _chained(entry, WaitChain(tuple(links), path[-1])) if links else entry

    def _step(self, entry: BlockedWorkload) -> tuple[BlockedWorkload, WaitLink] | None:
        if id(entry) not in self._steps:
            self._steps[id(entry)] = next(self._awaited(entry), None)
        return self._steps[id(entry)]

    def _awaited(self, entry: BlockedWorkload) -> Iterator[tuple[BlockedWorkload, WaitLink]]:
        for find_candidates in LINKS if entry.stage else ():
            for candidate in find_candidates(entry, self._states):
                if awaited := candidate.entry or self._states.blocked(
                    candidate.workload, entry.during, candidate.node
                ):
                    text = Template(candidate.text).safe_substitute(
                        waiter=entry.workload.full_name, awaited=candidate.workload.full_name
                    )
                    yield awaited, WaitLink(entry.workload, candidate.workload, candidate.code, text)


def _root_order(entry: BlockedWorkload) -> tuple[object, ...]:
    return not entry.settings, entry.workload


def _chained(entry: BlockedWorkload, chain: WaitChain) -> BlockedWorkload:
    return replace(entry, chain=chain, settings=list(dict.fromkeys([*chain.root.settings, *entry.settings])))
