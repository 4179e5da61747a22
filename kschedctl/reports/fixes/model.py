"""The model of a fix as a list of changes, which `--save-fix` writes and `--changes` reads."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Final

from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.fix_keys import FixKey, fix_key
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind, FixScope, Harm, Proof, Trait, has_trait
from kschedctl.objects.reporting.loss import ChangeLoss
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, Setting, doc
from kschedctl.objects.text.phrases import format_names, join_sentences
from kschedctl.whatif.trial_record import TrialReport


class FixChange(ReportObject, frozen=True, kw_only=True):
    """One change of a fix."""

    object: Annotated[
        NamedObject, doc("What it changes. For new nodes, the kind is NewNode and the name is the copied node's.")
    ]
    file: Annotated[str | None, doc("The manifest in which to make it, or null if it is made in the cluster.")]
    patch: Annotated[list[dict[str, Any]], doc("Its effect as a JSON Patch (RFC 6902). Empty if it has no such form.")]
    commands: Annotated[list[str], doc("Shell commands that make it. Empty if kubectl cannot.")]
    entry: Annotated[dict[str, Any], doc("The change as an entry of `changes` in a scenario or a `--changes` file.")]


class Correction(ReportObject, frozen=True, kw_only=True):
    """A setting that blocks a workload."""

    workload: NamedObject
    setting: Setting


class AddedNodes(ReportObject, frozen=True):
    """Copies of one node in one zone."""

    like: Annotated[str, doc("The existing node.")]
    zone: Annotated[str, doc("Their zone. Empty if the node has none.")]
    count: Annotated[int, doc("How many.")]


class HelmValue(ReportObject, frozen=True, kw_only=True):
    """A changed line of a values file that sets a rendered field."""

    file: Annotated[str, doc("The values file, relative to the root of the repository.")]
    line: Annotated[int, doc("The line of the value.")]
    key: Annotated[str, doc("The path of the value in that file.")]
    uses: Annotated[int, doc("How many rendered fields it sets.")]
    removed: Annotated[list[str], doc("Its entry. Empty unless the edit only replaces the value.")] = []
    added: Annotated[list[str], doc("The entry to write instead.")] = []


class ManifestEdit(ReportObject, frozen=True, kw_only=True):
    """A part of a tested patch, in the syntax of its manifest."""

    object: NamedObject
    file: Annotated[str, doc("The manifest.")]
    template: Annotated[str | None, doc("The Helm template that it was rendered from, if that is known.")] = None
    line: Annotated[
        int | None, doc("Where `removed` starts. For an addition: the line of `parent`, or else its own.")
    ] = None
    last_line: Annotated[int | None, doc("Where `removed` ends, if that is known.")] = None
    parent: Annotated[str, doc("The path of the mapping or list that is edited.")] = ""
    removed: Annotated[list[str], doc("The entry to remove. `...` stands for what is long or may be secret.")] = []
    added: Annotated[list[str], doc("The entries to add, without the indentation of `parent`.")] = []
    is_easy_to_find: Annotated[bool, doc("Whether the line is short and has the field only once.")] = False
    is_shared: Annotated[bool, doc("Whether a YAML anchor gives other fields the same value.")] = False
    value: Annotated[HelmValue | None, doc("The Helm value behind `removed`, if a chart's values have it.")] = None
    is_cluster_input: Annotated[bool, doc("Whether the file is a handwritten cluster, which is not applied.")] = False


class FilePatch(ReportObject, frozen=True, kw_only=True):
    """A whole fix as edits of the user's files. The question passes with exactly these."""

    diff: Annotated[
        str, doc("A unified diff. Empty if a line that it changes may hold a secret, or if it is private.")
    ]
    files: Annotated[list[str], doc("The files that it changes.")]
    has_context: Annotated[bool, doc("False if it lacks the line after a change, which may hold a secret.")] = True
    is_private: Annotated[
        bool, doc("Whether only `-o patch` has the diff, since a changed line has a comment or other unknown text.")
    ] = False
    other_readers: Annotated[list[str], doc("The other applications and overlays that read those files.")] = []

    @property
    def exists(self) -> bool:
        """Whether `-o patch` prints a diff."""
        return bool(self.diff) or self.is_private

    @property
    def apply_command(self) -> str:
        """The command that takes the diff."""
        return "git apply" if self.has_context else "git apply --unidiff-zero"


class FixStep(ReportObject, frozen=True, kw_only=True):
    """One step of a fix, to read."""

    kind: Annotated[str, doc("The kind of fix, as named in a `--costs` file.")]
    text: Annotated[str, doc("The change as an instruction.")]
    subject: Annotated[str, doc("The workload, PDB or limit that it is for, if there is a single one.")]
    risk: Annotated[str, doc("`safe`, `trade-off` or `disruptive`.")]
    consequence: Annotated[str, doc("What to expect from it.")]
    commands: Annotated[list[str], doc("Shell commands that make it, if kubectl can.")]
    nodes: Annotated[list[AddedNodes], doc("The nodes that it adds.")] = []
    edits: Annotated[list[ManifestEdit], doc("The edits of manifests that make it.")] = []
    further_commands: Annotated[list[str], doc("If it has `edits`: the commands that are needed as well.")] = []
    losses: Annotated[list[ChangeLoss], doc("What it gives up, the worst first.")] = []
    usage: Annotated[list[str], doc("The sampled usage for the requests that it lowers, in sentences.")] = []
    also_change_in: Annotated[
        list[str], doc("The sources that would undo its commands, such as an Argo CD application.")
    ] = []

    @property
    def full_consequence(self) -> str:
        """Its `consequence`, and where else the change belongs."""
        if not self.also_change_in:
            return self.consequence
        names = format_names(self.also_change_in, 2)
        return join_sentences(self.consequence, f"Also make this change in {names}, or it will be undone.")


class FixPlacement(ReportObject, frozen=True, kw_only=True):
    """What a fix for one workload does for its pod."""

    node: Annotated[str, doc("The pod's node after the fix.")]
    nodes: Annotated[list[str], doc("All feasible nodes after the fix.")]
    preempts: Annotated[list[str], doc("The running pods that are preempted.")]
    evicts: Annotated[list[str], doc("The running pods that the fix removes from their nodes.")]
    cost: Annotated[float, doc("The relative effort. Cheaper fixes come first, and harmful ones last.")]


class FixReport(ReportObject, frozen=True, kw_only=True):
    """Changes that were simulated together, by asking the same question again."""

    text: Annotated[str, doc("The fix as instructions.")]
    proof: Annotated[
        Proof,
        doc(
            "`passes` if the answer is then yes, `some-orders` if only in some orders of events, `partial` if it is "
            "still no, `one-pod` if only one pod was scheduled with it, `assumed` if a repair is assumed to work or "
            "if it has a `doubt`, and `untested` if a gate's budget has ruled out its test."
        ),
    ]
    risk: Annotated[str, doc("`safe`, `trade-off` or `disruptive`. Most of the last kind need --suggest.")]
    helps: Annotated[list[NamedObject], doc("The workloads that are no longer blocked.")]
    changes: Annotated[list[FixChange], doc("All changes, in order. Never empty in a report's own `fixes`.")]
    corrects: Annotated[list[Correction], doc("What it corrects. Empty if it only makes up for capacity.")] = []
    scenario: Annotated[str | None, doc("In a gate, the only scenario that it was verified with.")] = None
    scope: Annotated[
        FixScope | None,
        doc("Whether it was sought for the whole question or one workload, or restates the command's own result."),
    ] = None
    steps: Annotated[list[FixStep], doc("The changes as steps to read.")] = []
    kinds: Annotated[list[str], doc("The kinds of fix that it has, as named in a `--costs` file.")] = []
    harms: Annotated[list[Harm], doc("What its trial shows that it costs.")] = []
    drawbacks: Annotated[list[Drawback], doc("What ranks it below other fixes, the gravest first.")] = []
    cost: Annotated[float, doc("The relative effort, which ranks fixes with the same drawbacks.")] = 0
    removes_cause: Annotated[bool, doc("Whether what it was sought for passes, even if another problem remains.")] = (
        False
    )
    repairs_cause: Annotated[
        bool, doc("Whether it changes a setting that is in the way, instead of finding room.")
    ] = False
    remaining: Annotated[list[str], doc("The workloads that still lack pods.")] = []
    trial: Annotated[TrialReport, doc("The causes behind `helps` and `remaining`.")] = TrialReport()
    depends_on_order: Annotated[bool, doc("Whether it works in some orders of events only.")] = False
    doubt: Annotated[str, doc("Why the answer with it is uncertain, if it depends on what is under way.")] = ""
    may_be_refused: Annotated[bool, doc("Whether admission could not be decided for one of the changes.")] = False
    placement: Annotated[FixPlacement | None, doc("If it is for one workload: where its pod goes.")] = None
    proposal: Annotated[Proposal | None, doc("The advice of a finding or a cause, if it consists of that.")] = None
    file_patch: Annotated[FilePatch | None, doc("In a gate: the fix as a diff, if it only edits files.")] = None

    @property
    def key(self) -> FixKey:
        """What identifies the fix, in any part of a report."""
        return fix_key((change.entry for change in self.changes), self.text)

    @property
    def implies_autoscale(self) -> bool:
        """Whether its trial turned on --autoscale, although none of its steps says so."""
        counts_new_nodes = any("autoscale" in change.entry for change in self.changes)
        return counts_new_nodes and all(step.kind != "autoscale" for step in self.steps)

    @property
    def losses(self) -> list[ChangeLoss]:
        """What its steps give up."""
        return [loss for step in self.steps for loss in step.losses]

    @property
    def destroys_data(self) -> bool:
        """Whether it erases a disk, or may."""
        return any(loss.destroys_data for loss in self.losses)

    @property
    def is_complete(self) -> bool:
        """Whether the question passes with it."""
        return self.proof in ("passes", "some-orders", "assumed")

    @property
    def follows_proposal(self) -> bool:
        """Whether it makes the change that a finding advises."""
        return FixKind.EDIT in self.kinds

    @property
    def is_workaround(self) -> bool:
        """Whether it belongs after all other fixes and advice."""
        return FixKind.WORKAROUND in self.kinds

    def has_only(self, trait: Trait) -> bool:
        """Return whether all its kinds have a trait."""
        return all(has_trait(kind, trait) for kind in self.kinds)

    def reworded(self, text: str) -> FixReport:
        """Return a fix of one step with another instruction."""
        return replace(self, steps=[replace(self.steps[0], text=text)])


FIXES_DOC: Final = doc(
    "Fixes for the whole question as lists of changes, the preferred one first. Empty if the command offers none."
)
OWN_FIXES_DOC: Final = doc("The fixes for this part of the report alone, the preferred one first.")


def without_kind(workload: str) -> str:
    """Shorten `shop/Deployment/web` to `shop/web`, for a sentence."""
    parts = ["default", *workload.split("/")][-3:]
    return f"{parts[0]}/{parts[2]}" if len(parts) == 3 else workload


def question_fixes(fixes: Sequence[FixReport]) -> list[FixReport]:
    """Return the fixes for the whole question."""
    return [fix for fix in fixes if fix.scope == "question"]


def workload_fixes(fixes: Sequence[FixReport]) -> list[FixReport]:
    """Return the fixes for one workload."""
    return [fix for fix in fixes if fix.scope == "workload"]


def is_complete(fixes: Sequence[FixReport]) -> bool:
    """Return whether the first fix makes the question pass."""
    return bool(fixes) and fixes[0].is_complete
