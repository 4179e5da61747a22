"""Feature gate settings, validated as kube-scheduler validates them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from types import MappingProxyType
from typing import Final

from kschedctl.control_plane.scheduler.framework.versions.behavior import GroupCycle
from kschedctl.control_plane.scheduler.framework.versions.supported import SUPPORTED
from kschedctl.control_plane.scheduler.framework.versions.version import Version
from kschedctl.errors import UsageError
from kschedctl.objects.selectors import aggregate_errors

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
        return isinstance(other, FeatureGates) and self._identity_key == other._identity_key

    def __hash__(self) -> int:
        return hash(self._identity_key)

    @property
    def _identity_key(self) -> tuple[Version, frozenset[str]]:
        return self.version, self.on

    def __getitem__(self, gate_name: str) -> bool:
        if gate_name not in self.version.gates:
            raise KeyError(gate_name)
        return gate_name in self.on

    def __iter__(self) -> Iterator[str]:
        return iter(self.version.gates)

    def __len__(self) -> int:
        return len(self.version.gates)

    def enabled(self, gate_name: str) -> bool:
        """Return whether a gate is on. A gate that this version lacks is off, unless it has graduated.

        Raises:
            KeyError: No version knows the gate.
        """
        if gate_name not in _ALL_GATE_NAMES and gate_name not in self.version.gates:
            raise KeyError(gate_name)
        return gate_name in self.on or gate_name in self.version.graduated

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
    for gate_name, gate_value in overrides.items():
        _check_override(version, gate_name, gate_value)
    enabled_gates = frozenset(name for name, gate in version.gates.items() if overrides.get(name, gate.default))
    if dependency_errors := list(_dependency_errors(version, enabled_gates)):
        error_message = aggregate_errors(dependency_errors)
        raise UsageError(error_message, hint="kube-scheduler would refuse to start with these feature gates.")
    return FeatureGates(version, enabled_gates)


def parse_feature_gates(text: str) -> dict[str, bool]:
    """Parse `A=true,B=false`, as in kube-scheduler's `--feature-gates`. The last value for a gate wins.

    Raises:
        UsageError: An entry is not of the form `Name=true` or `Name=false`.
    """
    overrides = {}
    for gate_setting in filter(None, (setting_part.strip() for setting_part in text.split(","))):
        gate_name, equals_sign, gate_value = (setting_part.strip() for setting_part in gate_setting.partition("="))
        if not gate_name or not equals_sign or gate_value.lower() not in ("true", "false"):
            raise UsageError(
                f"feature gate {gate_setting!r} is not of the form Name=true or Name=false",
                hint="Separate gates with commas: A=true,B=false.",
            )
        overrides[gate_name] = gate_value.lower() == "true"
    return overrides


def _dependency_errors(version: Version, enabled_gates: frozenset[str]) -> Iterator[str]:
    """Yield kube-scheduler's error for each enabled gate with a disabled dependency, sorted by name."""
    for gate_name in sorted(enabled_gates):
        if disabled_gates := [needed for needed in version.gates[gate_name].needs if needed not in enabled_gates]:
            yield f"{gate_name} is enabled, but depends on features that are disabled: [{' '.join(disabled_gates)}]"


def _check_override(version: Version, gate_name: str, gate_value: bool) -> None:
    gate = version.gates.get(gate_name)
    if gate is None:
        raise UsageError(_unknown_gate_message(version, gate_name), hint=_suggest_gate(version.gates, gate_name))
    if gate.locked and gate_value != gate.default:
        state = "on" if gate.default else "off"
        raise UsageError(f"feature gate {gate_name} is locked: it is always {state} in kube-scheduler {version}")


def _unknown_gate_message(version: Version, gate_name: str) -> str:
    if gate_name in _ALL_GATE_NAMES:
        return f"feature gate {gate_name} does not exist in kube-scheduler {version}"
    return f"feature gate {gate_name!r} is unknown or does not affect scheduling"


def _suggest_gate(gate_names: Iterable[str], gate_name: str) -> str:
    """Suggest the closest gate name, or list all of them."""
    close_matches = get_close_matches(gate_name, gate_names, n=1, cutoff=0.8)
    if close_matches:
        return f"Did you mean {close_matches[0]}?"
    return f"Known gates: {', '.join(sorted(gate_names))}."
