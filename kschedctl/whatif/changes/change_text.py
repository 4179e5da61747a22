"""Convert changes to and from text such as `drain n4` or `scale Deployment/web=10`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes import change_parsers as parsers
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_syntax import CHANGE_SYNTAXES
from kschedctl.whatif.changes.changes import (
    AddNode,
    Autoscale,
    Change,
    Cordon,
    Delete,
    DrainNodes,
    FailDomain,
    LabelNodes,
    Patch,
    Prioritize,
    RemoveNode,
    Scale,
    TaintNodes,
)


def parse_change(kind: str, text: str, context: ChangeContext, *, name: str = "") -> list[Change]:
    """Parse one argument into changes.

    Args:
        kind: A key of `CHANGE_SYNTAXES`.
        text: The argument.
        context: The parsing settings.
        name: The name to use in errors. Defaults to `kind`.

    Raises:
        UsageError: The argument is malformed.
        InputError: A file that it names is invalid.
    """
    syntax = CHANGE_SYNTAXES[kind]
    try:
        if not text.strip():
            raise parsers.MalformedChangeError("the value is empty")
        return _PARSERS[kind](text.strip(), context)
    except parsers.MalformedChangeError as error:
        hint = f"Write {syntax.metavar}, for example {syntax.quoted_example}."
        raise UsageError(f"{name or kind} {text!r}: {error}", hint=hint) from error


def describe_change_argument(kind: str, text: str, context: ChangeContext) -> str:
    """Describe a change for a report."""
    unreachable = kind in ("fail-domain", "remove-node") and context.fail_mode is FailMode.UNREACHABLE
    return f"{kind} {text} (unreachable)" if unreachable else f"{kind} {text}"


def describe_change(change: Change) -> str:
    """Describe a change object in command-line syntax, with object names instead of file names."""
    match change:
        case DrainNodes(nodes):
            return f"drain {nodes}"
        case RemoveNode(nodes, mode):
            return describe_change_argument("remove-node", nodes, ChangeContext(fail_mode=mode))
        case Cordon(nodes, cordoned):
            return f"{'cordon' if cordoned else 'uncordon'} {nodes}"
        case FailDomain(key, value, mode):
            return describe_change_argument("fail-domain", f"{key}={value}", ChangeContext(fail_mode=mode))
        case AddNode(count, like, template):
            node_source = f"like={like}" if like else template.name if template else ""
            return f"add-node {node_source}" if count == 1 else f"add-node {node_source}={count}"
        case Scale(workload, replicas):
            return f"scale {workload}={replicas}"
        case Autoscale(mode):
            return f"replicas {mode}"
        case Prioritize(reference, priority):
            return f"priority {reference}={priority}"
        case Delete(reference):
            return f"delete {reference}"
        case TaintNodes(nodes, taint, remove):
            return f"taint {nodes} {str(taint).removesuffix(':')}{'-' if remove else ''}"
        case LabelNodes(nodes, key, None):
            return f"label {nodes} {key}-"
        case LabelNodes(nodes, key, value):
            return f"label {nodes} {key}={value}"
        case Patch(patch):
            return f"patch {patch.get('kind')}/{(patch.get('metadata') or {}).get('name')}"
    return str(change)


_PARSERS: Final[Mapping[str, Callable[[str, ChangeContext], list[Change]]]] = MappingProxyType(
    {
        "drain": lambda text, context: [DrainNodes(text)],
        "remove-node": lambda text, context: [RemoveNode(text, context.fail_mode)],
        "cordon": lambda text, context: [Cordon(text)],
        "uncordon": lambda text, context: [Cordon(text, cordoned=False)],
        "fail-domain": parsers.parse_fail_domain,
        "add-node": parsers.parse_add_node,
        "scale": parsers.parse_scale,
        "replicas": parsers.parse_replicas,
        "priority": parsers.parse_priority,
        "delete": parsers.parse_delete,
        "taint": parsers.parse_taint,
        "label": parsers.parse_label,
        "patch": parsers.parse_patch,
    }
)
"""The parser for each kind of change."""
