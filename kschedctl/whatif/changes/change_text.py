"""Convert changes to and from text such as `drain n4` or `scale Deployment/web=10`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes import change_parsers as parsers
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_syntax import CHANGE_SYNTAXES
from kschedctl.whatif.changes.changes import (
    AddNode,
    Autoscale,
    Change,
    Cordon,
    Delete,
    DrainNodes,
    EvictPod,
    FailDomain,
    LabelNodes,
    Patch,
    Prioritize,
    RemoveNode,
    Scale,
    TaintNodes,
)
from kschedctl.whatif.changes.growth import parse_grow
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, StrategicPatch
from kschedctl.whatif.changes.right_size import parse_right_size


def parse_change(
    change_kind: str, argument_text: str, context: ChangeContext, *, option_name: str = ""
) -> list[Change]:
    """Parse one argument into changes.

    Args:
        change_kind: A key of `CHANGE_SYNTAXES`.
        argument_text: The argument.
        context: The parsing settings.
        option_name: The name to use in errors. Defaults to `change_kind`.

    Raises:
        UsageError: The argument is malformed.
        InputError: A file that it names is invalid.
    """
    change_syntax = CHANGE_SYNTAXES[change_kind]
    try:
        if not argument_text.strip():
            raise parsers.MalformedChangeError("the value is empty")
        return _PARSERS[change_kind](argument_text.strip(), context)
    except parsers.MalformedChangeError as error:
        hint = f"Write {change_syntax.metavar}, for example {change_syntax.quoted_example}."
        raise UsageError(f"{option_name or change_kind} {argument_text!r}: {error}", hint=hint) from error


def describe_change_argument(change_kind: str, argument_text: str, context: ChangeContext) -> str:
    """Describe a change for a report."""
    if change_kind == "strategic-patch" and "{" in argument_text:  # an inline patch is long, and may hold secrets
        argument_text = argument_text.partition("=")[0]
    is_unreachable = change_kind in ("fail-domain", "remove-node") and context.fail_mode is FailMode.UNREACHABLE
    return f"{change_kind} {argument_text} (unreachable)" if is_unreachable else f"{change_kind} {argument_text}"


def describe_change(change: Change) -> str:
    """Describe a change object in command-line syntax, with object names instead of file names."""
    match change:
        case DrainNodes(node_selection):
            return f"drain {node_selection}"
        case RemoveNode(node_selection, mode):
            return describe_change_argument("remove-node", node_selection, ChangeContext(fail_mode=mode))
        case Cordon(node_selection, cordoned):
            return f"{'cordon' if cordoned else 'uncordon'} {node_selection}"
        case FailDomain(label_key, label_value, mode):
            return describe_change_argument("fail-domain", f"{label_key}={label_value}", ChangeContext(fail_mode=mode))
        case AddNode(node_count, source_node_name, template):
            node_source = f"like={source_node_name}" if source_node_name else template.name if template else ""
            return f"add-node {node_source}" if node_count == 1 else f"add-node {node_source}={node_count}"
        case Scale(workload, replicas):
            return f"scale {workload}={replicas}"
        case Autoscale(mode):
            return f"replicas {mode}"
        case Prioritize(reference, priority):
            return f"priority {reference}={priority}"
        case Delete(reference):
            return f"delete {reference}"
        case TaintNodes(node_selection, taint, should_remove):
            return f"taint {node_selection} {str(taint).removesuffix(':')}{'-' if should_remove else ''}"
        case LabelNodes(node_selection, label_key, None):
            return f"label {node_selection} {label_key}-"
        case LabelNodes(node_selection, label_key, label_value):
            return f"label {node_selection} {label_key}={label_value}"
        case Patch(patch):
            return f"patch {patch.get('kind')}/{(patch.get('metadata') or {}).get('name')}"
        case JsonPatch(reference):
            return f"json-patch {reference}"
        case StrategicPatch(reference):
            return f"strategic-patch {reference}"
        case AddObject():
            return f"add-object {change.reference}"
        case EvictPod(reference):
            return f"evict {reference}"
        case SetPoolLimit(node_group, max_size):
            return f"pool-limit {node_group}={max_size}"
        case CountNewNodes():
            return "autoscale"
    return str(change)


_PARSERS: Final[Mapping[str, Callable[[str, ChangeContext], list[Change]]]] = MappingProxyType(
    {
        "drain": lambda argument_text, context: [DrainNodes(argument_text)],
        "remove-node": lambda argument_text, context: [RemoveNode(argument_text, context.fail_mode)],
        "cordon": lambda argument_text, context: [Cordon(argument_text)],
        "uncordon": lambda argument_text, context: [Cordon(argument_text, cordoned=False)],
        "fail-domain": parsers.parse_fail_domain,
        "add-node": parsers.parse_add_node,
        "replace-pool": parsers.parse_replace_pool,
        "scale": parsers.parse_scale,
        "replicas": parsers.parse_replicas,
        "grow": parse_grow,
        "right-size": parse_right_size,
        "priority": parsers.parse_priority,
        "delete": parsers.parse_delete,
        "taint": parsers.parse_taint,
        "label": parsers.parse_label,
        "patch": parsers.parse_patch,
        "strategic-patch": parsers.parse_strategic_patch,
    }
)
"""The parser for each kind of change."""
