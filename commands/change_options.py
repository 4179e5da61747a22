"""Options that change the simulated cluster before a command evaluates it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, TypedDict

import typer
from msgspec import Struct

from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.changes.change_forms import CHANGES

from .ordered import in_order

if TYPE_CHECKING:
    from kschedctl.questions.cluster import Cluster
    from kschedctl.whatif.changes.change_context import ChangeContext
    from kschedctl.whatif.changes.changes import Change

Texts = list[str] | None


class ChangeSetFields(TypedDict):
    """The arguments of `ChangeSet`."""

    manifests: Sequence[str]
    namespace: str | None
    changes: Sequence[Change]
    change_texts: Sequence[str] | None


class SimulationFields(ChangeSetFields):
    """The arguments of `SimulationOptions` that `ChangeOptions` sets."""

    rollout: RolloutMode


def _option(kind: str, description: str) -> Any:
    known = CHANGES[kind]
    text = f"{description} Example: {known.quoted_example}"
    return typer.Option(f"--{kind}", metavar=known.form.strip("'"), help=text, show_default=False)


class ChangeOptions(Struct, frozen=True):
    """Cluster changes (applied in order)."""

    drain: Annotated[Texts, _option("drain", "Cordon nodes and evict all their pods at once.")] = None
    remove_node: Annotated[Texts, _option("remove-node", "Remove nodes and the pods on them.")] = None
    cordon: Annotated[Texts, _option("cordon", "Mark nodes as unschedulable.")] = None
    uncordon: Annotated[Texts, _option("uncordon", "Mark nodes as schedulable.")] = None
    fail_domain: Annotated[
        Texts, _option("fail-domain", "Fail all nodes with this label (see --fail-mode).")
    ] = None
    add_node: Annotated[
        Texts, _option("add-node", "Add N copies of each node in a file, or of an existing node.")
    ] = None
    scale: Annotated[Texts, _option("scale", "Set the replica count of a workload.")] = None
    replicas: Annotated[
        Texts,
        _option("replicas", "Scale every workload that has an HPA or a KEDA ScaledObject to this bound."),
    ] = None
    priority: Annotated[
        Texts, _option("priority", "Change the priority of a pod or a workload's pods in place.")
    ] = None
    delete: Annotated[Texts, _option("delete", "Delete an object and, for a workload, its pods.")] = None
    taint: Annotated[Texts, _option("taint", "Add a node taint, or remove it with a trailing -.")] = None
    label: Annotated[Texts, _option("label", "Set a node label, or remove it with a trailing -.")] = None
    patch: Annotated[
        Texts, _option("patch", "Apply JSON merge patches, matched by kind and metadata.name.")
    ] = None
    fail_mode: Annotated[
        FailMode,
        typer.Option(
            "--fail-mode", help="Whether failed nodes are deleted (gone) or stay tainted as unreachable."
        ),
    ] = FailMode.GONE
    rollout: Annotated[
        RolloutMode,
        typer.Option(
            "--rollout",
            help="How manifests replace a running workload: delete its pods first (recreate), follow its update "
            "strategy (rolling), or keep its pods (add).",
        ),
    ] = RolloutMode.ROLLING

    def texts(self, order: Sequence[str]) -> list[tuple[str, str]]:
        """Return each change's kind and value in command-line order."""
        lists = {name: getattr(self, name) or [] for name in self.__struct_fields__ if _kind(name) in CHANGES}
        return [(_kind(name), text) for name, text in in_order(lists, order)]

    def parse(self, texts: Sequence[tuple[str, str]], namespace: str | None = None) -> list[Change]:
        """Parse the changes, using `namespace` for references that have none.

        Raises:
            UsageError: A value is malformed.
            InputError: A file that a change names is invalid.
        """
        from kschedctl.whatif.changes.change_text import parse_change

        context = self._context(namespace)
        return [change for kind, text in texts for change in parse_change(kind, text, context)]

    def change_texts(self, texts: Sequence[tuple[str, str]]) -> list[str]:
        """Describe the changes for the report."""
        from kschedctl.whatif.changes.change_text import told_change

        return [told_change(kind, text, self._context(None)) for kind, text in texts]

    def change_set(
        self, texts: Sequence[tuple[str, str]], paths: Sequence[str], namespace: str | None
    ) -> ChangeSetFields:
        """Return the request fields that every simulating command has. See `parse` for the errors."""
        return {
            "manifests": paths,
            "namespace": namespace,
            "changes": self.parse(texts, namespace),
            "change_texts": self.change_texts(texts),
        }

    def simulation(
        self, texts: Sequence[tuple[str, str]], paths: Sequence[str], namespace: str | None
    ) -> SimulationFields:
        """Like `change_set`, for the commands whose request is a `SimulationOptions`."""
        return {**self.change_set(texts, paths, namespace), "rollout": self.rollout}

    def _context(self, namespace: str | None) -> ChangeContext:
        from kschedctl.whatif.changes.change_context import ChangeContext

        return ChangeContext(fail_mode=self.fail_mode, rollout=self.rollout, namespace=namespace)


def _kind(field: str) -> str:
    return field.replace("_", "-")


class PreparedChanges(Struct, frozen=True):
    """Unparsed changes for `explain` and `preempt`, as (kind, value) pairs."""

    options: ChangeOptions
    texts: Sequence[tuple[str, str]]

    @classmethod
    def of(cls, options: ChangeOptions, order: Sequence[str]) -> PreparedChanges:
        """Collect the changes in command-line order."""
        return cls(options, options.texts(order))

    def made_in(self, cluster: Cluster, namespace: str | None, *, candidates: bool = False) -> Cluster:
        """Return the cluster with the changes applied.

        Set `candidates` if manifests are read later, because a change may name an object in them.

        Raises:
            UsageError: A value is malformed or names an object that does not exist.
            InputError: A file that a change names is invalid.
        """
        if not self.texts:
            return cluster
        from kschedctl.questions.changed import changed

        made = self.options.parse(self.texts, namespace)
        return changed(cluster, made, self.options.change_texts(self.texts), candidates=candidates)
