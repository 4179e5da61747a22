"""Walk from each blocked workload to the root of its chain.

If web must run next to cache, and cache waits for a CSI controller that is scaled to zero, then the chain of web has
two links, and the CSI controller is its root. Workloads can also wait for each other in a cycle. One member of the
cycle then serves as the root.
"""

from __future__ import annotations

from string import Template
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import BlockedWorkload, WaitChain, WaitLink
from kschedctl.diagnosis.causes.chain.blocked_cluster import BlockedCluster
from kschedctl.diagnosis.causes.chain.links import LINKS
from kschedctl.diagnosis.causes.chain.states import WorkloadStates

_MAX_LINKS: Final = 20


def with_chains(entries: list[BlockedWorkload], cluster: BlockedCluster) -> list[BlockedWorkload]:
    """Return the entries, each with its chain if it waits for another blocked workload."""
    finder = _ChainFinder(WorkloadStates(cluster, entries))
    chained_entries = []
    for entry in entries:
        chain = finder.chain_from(entry)
        if chain is not None:
            # The root's settings are the ones to change, so they come first.
            settings = list(dict.fromkeys([*chain.root.settings, *entry.settings]))
            entry = replace(entry, chain=chain, settings=settings)
        chained_entries.append(entry)
    return chained_entries


class _Wait(NamedTuple):
    """A `link`, and why the `awaited` workload at its end is blocked."""

    link: WaitLink
    awaited: BlockedWorkload


class _ChainFinder:
    """Follows links between blocked workloads, and remembers them because many chains share their last links."""

    def __init__(self, states: WorkloadStates) -> None:
        self._states = states
        self._wait_by_entry_id: dict[int, _Wait | None] = {}

    def chain_from(self, entry: BlockedWorkload) -> WaitChain | None:
        """Return the chain that starts at an entry, or None if its workload waits for no blocked workload."""
        visited = [entry]
        links: list[WaitLink] = []
        while len(links) < _MAX_LINKS:
            wait = self._cached_wait(visited[-1])
            if wait is None:
                break
            links.append(wait.link)
            for index, earlier in enumerate(visited):
                if _is_same_failure(earlier, wait.awaited):
                    return WaitChain(tuple(links), root=_root_of_cycle(visited[index:]), is_cycle=True)
            visited.append(wait.awaited)
        return WaitChain(tuple(links), root=visited[-1]) if links else None

    def _cached_wait(self, entry: BlockedWorkload) -> _Wait | None:
        """Call `_find_wait` once per entry. Entries hold lists and cannot be hashed, so the key is their id."""
        if id(entry) not in self._wait_by_entry_id:
            self._wait_by_entry_id[id(entry)] = self._find_wait(entry)
        return self._wait_by_entry_id[id(entry)]

    def _find_wait(self, entry: BlockedWorkload) -> _Wait | None:
        """Return the first workload that an entry depends on and that is blocked too, or None if there is none."""
        if not entry.stage:
            return None  # The workload's pods are not stopped at any stage, so they wait for nothing.
        for find_candidates in LINKS:
            for candidate in find_candidates(entry, self._states):
                awaited = candidate.entry or self._states.blocked(candidate.workload, entry.during, candidate.node)
                if awaited is None:
                    continue
                text = Template(candidate.text).safe_substitute(
                    waiter=entry.workload.full_name, awaited=candidate.workload.full_name
                )
                return _Wait(WaitLink(entry.workload, candidate.workload, candidate.code, text), awaited)
        return None


def _is_same_failure(first: BlockedWorkload, second: BlockedWorkload) -> bool:
    """Return whether two entries are the same link target, so that reaching the second one closes a cycle.

    The workload alone does not decide that: under a PDB, an eviction can wait for a pending pod of the same workload.
    """
    return first.workload == second.workload and first.stage == second.stage and first.cause.code == second.cause.code


def _root_of_cycle(members: list[BlockedWorkload]) -> BlockedWorkload:
    """Pick the same root wherever the walk entered a cycle, and prefer a member that has a setting to change."""
    members_with_settings = [member for member in members if member.settings]
    return min(members_with_settings or members, key=lambda member: member.workload)
