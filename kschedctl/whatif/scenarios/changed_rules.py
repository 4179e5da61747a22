"""Find the admission rules that a simulation has added, edited or deleted, and where they apply."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.apiserver.plugins.registry import PLUGINS
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.manifest_set import names_of
from kschedctl.control_plane.workloads.same_settings import has_same_settings
from kschedctl.objects.admission_policies import MutatingAdmissionPolicy, ValidatingAdmissionPolicy
from kschedctl.objects.core import Namespace
from kschedctl.objects.kinds import object_key
from kschedctl.objects.pod import Pod
from kschedctl.whatif.simulate import SimulationResult

_EVERYWHERE: Final = ""


def governed_namespaces(result: SimulationResult) -> list[str]:
    """Return the namespaces in which admission may answer differently than it does in the input."""
    api_state = result.api_state
    scopes = set(_scopes_of_changed_rules(result))
    if not scopes:
        return []
    if _EVERYWHERE in scopes:
        scopes = {obj.namespace for kind in (Pod, *WORKLOAD_TYPES) for obj in api_state.all(kind)}
    ending = {each.name for each in api_state.all(Namespace) if each.metadata.deletion_timestamp}
    deleted = {each.name for each in api_state.loaded.all(Namespace) if not api_state.find(Namespace, each.name)}
    return sorted(scopes - ending - deleted)


def _scopes_of_changed_rules(result: SimulationResult) -> Iterator[str]:
    api_state = result.api_state
    for kind in dict.fromkeys(kind for plugin in PLUGINS for kind in plugin.reads):
        old, new = ({object_key(obj): obj for obj in store.all(kind)} for store in (api_state.loaded, api_state))
        for namespace, name in old.keys() | new.keys():
            if not has_same_settings(old.get((namespace, name)), new.get((namespace, name))):
                yield name if kind is Namespace else namespace
    if (release := result.spec.release) is None:
        return
    kept = {(record.namespace, record.names) for record in names_of(release.skipped_objects)}
    for record in names_of(release.base_objects or ()):
        if record.names[0].startswith("ServiceAccount/") and (record.namespace, record.names) not in kept:
            yield record.namespace or release.namespace
    if changes_policy_parameters(result):
        yield _EVERYWHERE


def changes_policy_parameters(result: SimulationResult) -> bool:
    """Return whether a release adds, edits or deletes an object of a kind that a policy takes as its parameter."""
    if (release := result.spec.release) is None:
        return False
    unchanged = Counter(obj.kind for obj in release.skipped_objects if obj.is_unchanged)
    kinds = {obj.kind for obj in release.skipped_objects if not obj.is_unchanged}
    kinds.update(Counter(obj.kind for obj in release.base_objects or ()) - unchanged)
    specs = [
        *(policy.spec for policy in result.api_state.all(ValidatingAdmissionPolicy)),
        *(policy.spec for policy in result.api_state.all(MutatingAdmissionPolicy)),
    ]
    return any(spec.param_kind and spec.param_kind.kind in kinds for spec in specs)
