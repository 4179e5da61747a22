"""Feature gate settings, validated as kube-scheduler validates them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.errors import UsageError
from kschedctl.scheduler.framework.versions.behavior import GroupCycle
from kschedctl.scheduler.framework.versions.supported import SUPPORTED
from kschedctl.scheduler.framework.versions.version import Version

_ALL_GATE_NAMES: Final = frozenset[str]().union(*(version.gates for version in SUPPORTED))


class FeatureGates(Mapping[str, bool]):
    """The hashable feature gate settings of one version.

    For a gate that this version lacks, `gates[name]` raises KeyError.
    """

    __slots__ = ("on", "version")

    def __init__(self, version: Version, on: frozenset[str]) -> None:
        self.version = version
        self.on = on

    def __eq__(self, other: object) -> bool:
        return isinstance(other, FeatureGates) and self._key == other._key

    def __hash__(self) -> int:
        return hash(self._key)

    @property
    def _key(self) -> tuple[Version, frozenset[str]]:
        return self.version, self.on

    def __getitem__(self, name: str) -> bool:
        if name not in self.version.gates:
            raise KeyError(name)
        return name in self.on

    def __iter__(self) -> Iterator[str]:
        return iter(self.version.gates)

    def __len__(self) -> int:
        return len(self.version.gates)

    def enabled(self, name: str) -> bool:
        """Return whether a gate is on. A gate that this version lacks is off, unless it has graduated.

        Raises:
            KeyError: No version knows the gate.
        """
        if name not in _ALL_GATE_NAMES and name not in self.version.gates:
            raise KeyError(name)
        return name in self.on or name in self.version.graduated

    @property
    def group_cycle(self) -> GroupCycle:
        """The version's pod group cycle, or NONE if GenericWorkload is off."""
        return self.version.facts.group_cycle if self.enabled("GenericWorkload") else GroupCycle.NONE

    @property
    def changed(self) -> dict[str, bool]:
        """The gates that differ from the defaults of the version."""
        return {name: self[name] for name, gate in self.version.gates.items() if self[name] != gate.default}


def feature_gates(version: Version, overrides: Mapping[str, bool] = MappingProxyType({})) -> FeatureGates:
    """Apply `overrides` to a version's default feature gates.

    Raises:
        UsageError: A gate is unknown, locked, or depends on a disabled gate.
    """
    for name, value in overrides.items():
        _check_override(version, name, value)
    enabled_gates = frozenset(
        name for name, gate in version.gates.items() if overrides.get(name, gate.default)
    )
    if problems := list(_dependency_errors(version, enabled_gates)):
        text = problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]"
        raise UsageError(text, hint="kube-scheduler would refuse to start with these feature gates.")
    return FeatureGates(version, enabled_gates)


def parse_feature_gates(text: str) -> dict[str, bool]:
    """Parse `A=true,B=false`, as in kube-scheduler's `--feature-gates`. The last value for a gate wins.

    Raises:
        UsageError: An entry is not of the form `Name=true` or `Name=false`.
    """
    overrides = {}
    for entry in filter(None, (part.strip() for part in text.split(","))):
        name, equals, value = (part.strip() for part in entry.partition("="))
        if not name or not equals or value.lower() not in ("true", "false"):
            raise UsageError(
                f"feature gate {entry!r} is not of the form Name=true or Name=false",
                hint="Separate gates with commas: A=true,B=false.",
            )
        overrides[name] = value.lower() == "true"
    return overrides


def _dependency_errors(version: Version, enabled_gates: frozenset[str]) -> Iterator[str]:
    """Yield kube-scheduler's error for each enabled gate with a disabled dependency, sorted by name."""
    for name in sorted(enabled_gates):
        disabled = [dependency for dependency in version.gates[name].needs if dependency not in enabled_gates]
        if disabled:
            yield f"{name} is enabled, but depends on features that are disabled: [{' '.join(disabled)}]"


def _check_override(version: Version, name: str, value: bool) -> None:
    gate = version.gates.get(name)
    if gate is None:
        raise UsageError(_unknown_gate_message(version, name), hint=_suggest_gate(version.gates, name))
    if gate.locked and value != gate.default:
        state = "on" if gate.default else "off"
        raise UsageError(f"feature gate {name} is locked: it is always {state} in kube-scheduler {version}")


def _unknown_gate_message(version: Version, name: str) -> str:
    if name in _ALL_GATE_NAMES:
        return f"feature gate {name} does not exist in kube-scheduler {version}"
    return f"feature gate {name!r} is unknown or does not affect scheduling"


def _suggest_gate(gate_names: Iterable[str], name: str) -> str:
    """Suggest the closest gate name, or list all of them."""
    from difflib import get_close_matches

    close_matches = get_close_matches(name, gate_names, n=1, cutoff=0.8)
    return (
        f"Did you mean {close_matches[0]}?" if close_matches else f"Known gates: {_join_sorted(gate_names)}."
    )


def _join_sorted(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
