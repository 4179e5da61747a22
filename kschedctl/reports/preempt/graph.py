"""Export preemptions as a graph of pods and nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kschedctl.errors import UsageError
from kschedctl.reports.masking import masked
from kschedctl.reports.preempt.model import Displaced, Preemption
from kschedctl.reports.wording.sentences import subject_text
from kschedctl.safe_text import with_safe_text
from kschedctl.sources.files.atomic_write import open_atomic

if TYPE_CHECKING:
    import networkx as nx

ReportPassThrough = Callable[[Iterable[Preemption]], Iterator[Preemption]]
"""Passes reports through unchanged."""


@contextmanager
def record_preemption_graph(path: str) -> Iterator[ReportPassThrough]:
    """Yield a pass-through that records each report, and write the graph if the block succeeds.

    Reports are neither kept nor evaluated twice. The file extension selects DOT or GraphML.

    Raises:
        UsageError: The extension is unknown.
        InputError: The file cannot be written.
    """
    import networkx as nx

    serializer_by_suffix = {".dot": to_dot, ".gv": to_dot, ".graphml": to_graphml}
    serialize_graph = serializer_by_suffix.get(Path(path).suffix.lower())
    if serialize_graph is None:
        raise UsageError(f"{path}: unknown graph file extension", hint="Use .dot (or .gv) or .graphml.")
    graph: nx.MultiDiGraph[str] = nx.MultiDiGraph()

    def pass_through(reports: Iterable[Preemption]) -> Iterator[Preemption]:
        for report in reports:
            _add_report(graph, with_safe_text(masked(report)))
            yield report

    with open_atomic(path) as graph_file:
        yield pass_through
        graph_file.write(serialize_graph(graph).encode())


def _add_report(graph: nx.MultiDiGraph[str], report: Preemption) -> None:
    """Add one report to the graph.

    Vertices have `kind` (pod or node) and `label`; pods also have `priority` and `fate`. Edges have `kind`
    (evicts, from or to) and `preemptor`, which separates the independent reports.
    """
    replicas = report.replicas.preemptors if report.replicas else []
    for replica in replicas:
        _add_pod(graph, replica.pod, report.pod.priority or 0, "Preempts")
        if replica.node:
            _add_move(graph, replica.pod, replica.node, "to", replica.pod)
        _add_victims(graph, replica.pod, replica.victims, replica.pod)
    if replicas:
        return
    preemptor = report.pod.full_name
    _add_pod(
        graph, preemptor, report.pod.priority or 0, "Places" if report.selected_node else report.evaluated_outcome
    )
    if report.pod.equal_pods:
        graph.nodes[f"pod/{preemptor}"]["label"] = subject_text(report.pod)
    destination_node = report.selected_node or (report.aftermath and report.aftermath.placed_on)
    if destination_node:
        _add_move(graph, preemptor, destination_node, "to", preemptor)
    if report.aftermath is not None:
        _add_victims(graph, preemptor, report.aftermath.victims, preemptor)


def _add_victims(graph: Any, evicted_by: str, victims: Sequence[Displaced], preemptor: str) -> None:
    for victim in victims:
        _add_pod(graph, victim.full_name, victim.priority, victim.fate)
        graph.add_edge(
            f"pod/{evicted_by}",
            f"pod/{victim.full_name}",
            kind="evicts",
            breaks_budget=victim.breaks_budget,
            preemptor=preemptor,
        )
        _add_move(graph, victim.full_name, victim.evicted_from, "from", preemptor)
        if victim.node is not None:
            _add_move(graph, victim.full_name, victim.node, "to", preemptor)
        _add_victims(graph, victim.full_name, victim.victims, preemptor)


def _add_pod(graph: Any, pod_name: str, priority: int, outcome: str) -> None:
    graph.add_node(f"pod/{pod_name}", kind="pod", label=pod_name, priority=priority, fate=outcome)


def _add_move(graph: Any, pod: str, node: str, edge_kind: str, preemptor: str) -> None:
    graph.add_node(f"node/{node}", kind="node", label=node)
    graph.add_edge(f"pod/{pod}", f"node/{node}", kind=edge_kind, preemptor=preemptor)


def to_graphml(graph: nx.MultiDiGraph[str]) -> str:
    """Serialize the graph as GraphML."""
    import networkx as nx

    return "\n".join(nx.generate_graphml(graph)) + "\n"


def to_dot(graph: nx.MultiDiGraph[str]) -> str:
    """Serialize the graph as DOT, with boxes for nodes, ovals for pods and bold evictions."""
    dot_lines = ["digraph evictions {", "  rankdir=LR;"]
    for vertex_id, attributes in graph.nodes(data=True):
        vertex_shape = "box" if attributes["kind"] == "node" else "oval"
        dot_lines.append(f"  {_quoted(vertex_id)} [{_format_attributes({**attributes, 'shape': vertex_shape})}];")
    for source, target, attributes in graph.edges(data=True):
        edge_style = {"evicts": "bold", "from": "dotted", "to": "solid"}[attributes["kind"]]
        edge_attributes = {**attributes, "label": attributes["kind"], "style": edge_style}
        dot_lines.append(f"  {_quoted(source)} -> {_quoted(target)} [{_format_attributes(edge_attributes)}];")
    return "\n".join([*dot_lines, "}"]) + "\n"


def _format_attributes(attributes: Mapping[str, object]) -> str:
    return ", ".join(f"{name}={_quoted(_attribute_text(value))}" for name, value in attributes.items())


def _attribute_text(attribute_value: object) -> str:
    return str(attribute_value).lower() if isinstance(attribute_value, bool) else str(attribute_value)


def _quoted(text: str) -> str:
    escaped_text = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped_text}"'
