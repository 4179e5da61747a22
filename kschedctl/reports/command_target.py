"""Point the commands of a report at the cluster that it is about, in the same way for every format.

Causes, findings and fixes build their commands without a cluster, and keep them apart from their sentences, in fields
named `commands`. Only this module adds the context and the kubeconfig.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Callable, Sequence
from operator import is_
from typing import Any, Final, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.reports.model import ClusterSummary, Report

_Part = TypeVar("_Part")
_COMMAND_FIELDS: Final = ("command", "commands", "further_commands")
_QUOTED: Final = r"""'[^']*'|"[^"]*\""""
_WORD: Final = rf"""(?:{_QUOTED}|[^\s'"])++"""
_COMMAND_START: Final = r"(?:^|(?<=[|&;] )|(?<=\$\())"
_VARIABLE: Final = f"KUBECONFIG={_WORD} "
# A quoted argument matches as a whole, so that nothing inside it is taken for a command or an option.
_KUBECTL: Final = re.compile(
    rf"{_QUOTED}|(?P<kubectl>{_COMMAND_START}(?:{_VARIABLE})?kubectl(?: --(?:context|kubeconfig) {_WORD})*+ )"
)
_KUBECONFIG: Final = re.compile(rf"{_QUOTED}|(?P<option> --kubeconfig {_WORD}|{_COMMAND_START}{_VARIABLE})")


def kubeconfig_assignment(files: Sequence[str]) -> str:
    """Return the text that sets KUBECONFIG for the command after it. Empty without files."""
    return f"KUBECONFIG={shlex.quote(os.pathsep.join(files))} " if files else ""


def command_prefix(cluster: ClusterSummary) -> str:
    """Return what precedes a command if a cluster was read with several files, since `--kubeconfig` takes one."""
    return kubeconfig_assignment(cluster.kubeconfig_files) if len(cluster.kubeconfig_files) > 1 else ""


def with_context(command: str, cluster: ClusterSummary | None) -> str:
    """Point each kubectl of a command line at a cluster, unless it names one. Without a cluster, remove such names."""
    if cluster is None:
        return _KUBECTL.sub(lambda match: "kubectl " if match["kubectl"] else match[0], command)
    kubectl = command_prefix(cluster) + shlex.join(["kubectl", *cluster.kubectl_options])
    return _KUBECTL.sub(lambda match: f"{kubectl} " if match["kubectl"] == "kubectl " else match[0], command)


def target_cluster(report: object) -> ClusterSummary | None:
    """Return the first cluster of a report that kubectl can be pointed at, if any."""
    clusters = report.all_clusters() if isinstance(report, Report) else ()
    return next((cluster for cluster in clusters if cluster.kubectl_options), None)


def addressed(part: _Part, cluster: ClusterSummary | None) -> _Part:
    """Return a report or a diagnostic whose commands go to a cluster, if its context is known."""
    if cluster is None or not cluster.kubectl_options:
        return part
    clusters = part.all_clusters() if isinstance(part, Report) else ()
    if any(other.kubectl_options != clusters[0].kubectl_options for other in clusters):
        return cast(_Part, _with_addressed_scenarios(part))
    return cast(_Part, _rewritten(part, lambda command: with_context(command, cluster), lambda _: {}))


def _with_addressed_scenarios(gate: Any) -> Any:
    """Point each scenario of a gate at its own cluster. What they share names none, rather than a wrong one."""
    scenarios = [addressed(each, each.simulation and each.simulation.cluster) for each in gate.scenarios]
    return replace(gate, scenarios=scenarios)


def for_other_readers(part: _Part) -> _Part:
    """Leave the kubeconfig out of a report or a document. Its path is of no use in a comment, and may be private."""

    def without_kubeconfig(command: str) -> str:
        return _KUBECONFIG.sub(lambda match: "" if match["option"] else match[0], command)

    def public_fields(cluster: ClusterSummary) -> dict[str, Any]:
        arguments = cluster.arguments and [option for option in cluster.arguments if option[0] != "--kubeconfig"]
        return {"kubeconfig": None, "kubeconfig_files": [], "arguments": arguments}

    return cast(_Part, _rewritten(part, without_kubeconfig, public_fields))


def _rewritten(
    part: Any,
    rewrite: Callable[[str], str],
    cluster_fields: Callable[[ClusterSummary], dict[str, Any]],
    is_command: bool = False,
) -> Any:
    """Rewrite the commands anywhere in a part, and set some fields of its clusters. Copy only what changes."""
    if isinstance(part, str):
        return rewrite(part) if is_command else part
    if type(part) in (list, tuple):
        items = [_rewritten(item, rewrite, cluster_fields, is_command) for item in part]
        return part if all(map(is_, items, part)) else type(part)(items)
    if not isinstance(part, Struct):
        return part
    changed = cluster_fields(part) if isinstance(part, ClusterSummary) else {}
    for name in part.__struct_fields__:
        old = getattr(part, name)
        if (new := _rewritten(old, rewrite, cluster_fields, name in _COMMAND_FIELDS)) is not old:
            changed[name] = new
    return replace(part, **changed) if changed else part
