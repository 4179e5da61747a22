"""What all causes have in common. A topic module defines its causes, and `registry.py` lists their detectors."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Self

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.restoration_advice import RestorationAdvice, restoration_advice
from kschedctl.objects.json_patch import Operation, pointer
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.mismatch import Mismatch, mismatch_settings
from kschedctl.objects.phrases import as_sentence
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.causes.reasons import ReasonGroup
    from kschedctl.causes.steps.candidate import CandidateStep, LastResort


class FixOrder(Enum):
    """The order in which a cause offers its fixes.

    There are three sources. The cause's own `candidates` and the general fixes for the pod, such as a toleration or a
    smaller request, are tested by simulation. The cause's `hint` is advice in words.
    """

    TESTED_THEN_HINT = auto()
    """The cause's candidates and the general fixes come first. The hint is for when none of them passes."""
    CANDIDATES_THEN_HINT = auto()
    """The general fixes are not tried, because no other change to the pod or its nodes would help."""
    HINT_THEN_TESTED = auto()
    """The hint removes the cause. A tested fix, such as a new node, would only postpone the problem or pay for it."""
    SAFE_FIX_THEN_HINT = auto()
    """The hint removes the cause but stops running pods. A safe fix precedes the hint, and other fixes follow it."""

    @property
    def puts_hint_before_workarounds(self) -> bool:
        """Whether the hint precedes tested fixes that leave the cause in place."""
        return self in (FixOrder.HINT_THEN_TESTED, FixOrder.SAFE_FIX_THEN_HINT)


class Remark(Struct, frozen=True):
    """One fact about a cause.

    Attributes:
        code: The kind of fact.
        text: The fact as a sentence, without its capital letter and full stop.
        hint: Advice that follows from it and cannot be simulated. It replaces the cause's.
        settings: The fields of further objects that are in the way.
        candidates: Advice that can be simulated. It is given only if it passes its trial.
        commands: The shell commands for `hint`.
        reason: The words for the headline, if this fact is the real cause and the filter only its symptom.
        covers_symptom: Whether `reason` says all that the filter would.
        is_detail: Whether it only illustrates the reason, so that it is no evidence.
        is_aside: Whether it does not explain the headline, so that the default view leaves it out.
        stated_change: The end of the path of a field whose earlier and present values it gives.
        requirement: The requirement of the pod that it names, so that no other sentence has to.
        headline_clause: What a headline adds to the filter's words, if this fact is the other half of the cause.
    """

    code: str
    text: str
    hint: str = ""
    settings: tuple[Setting, ...] = ()
    candidates: tuple[CandidateStep, ...] = ()
    commands: tuple[str, ...] = ()
    reason: str = ""
    covers_symptom: bool = False
    is_detail: bool = False
    is_aside: bool = False
    stated_change: str = ""
    requirement: str = ""
    headline_clause: str = ""


def last_remark_with_hint(remarks: Sequence[Remark]) -> Remark | None:
    """Return the remark whose hint counts. A later remark rests on more evidence than an earlier one."""
    return next((remark for remark in reversed(remarks) if remark.hint), None)


class BlockCause(Struct, frozen=True, kw_only=True):
    """Why a workload does not get its pods. A subclass adds its facts as fields, and may change the defaults.

    Attributes:
        code: A stable identifier for scripts.
        owner: The object that has the setting, unless the workload does.
        field: The setting's path in that object, or else in the pod, with dots.
        is_decisive: Whether the diagnosis has reached the faulty setting, so that other changes would only work
            around it. A full cluster is not decisive, but a node pool at its limit is.
        fix_order: The order in which the cause offers its candidates, the general fixes and its hint.
        rules_out: The kinds of fix (`FixKind`) that would only hide the cause.
        after_hint: A sentence about what remains to do after the hint, such as deleting the pending pod.
        remarks: Further facts, found after the cause.
        mismatches: The comparisons that failed, the likeliest fault first.
    """

    code: str
    owner: NamedObject | None = None
    field: str = ""
    is_decisive: bool = False
    fix_order: FixOrder = FixOrder.TESTED_THEN_HINT
    rules_out: frozenset[str] = frozenset()
    after_hint: str = ""
    remarks: tuple[Remark, ...] = ()
    mismatches: tuple[Mismatch, ...] = ()

    @property
    def precise_code(self) -> str:
        """The identifier that is the same in every command."""
        return self.code

    @property
    def is_comparison(self) -> bool:
        """Whether it only words its `mismatches`, so that their sides come before its own settings."""
        return False

    @property
    def names_workload(self) -> bool:
        """Whether `text` itself says what happens to which workload, as that of a finding does."""
        return False

    @property
    def recurs(self) -> bool:
        """Whether the setting would block other pods too after these are fixed. Reports state this for scripts."""
        return False

    def rules_out_more_nodes(self) -> bool:
        """Return whether more nodes would only work around the cause, or would have the same fault."""
        from kschedctl.causes.steps.kinds import FixKind  # Only the search for fixes needs the kinds.

        if not self.is_decisive:
            return False
        if self.fix_order.puts_hint_before_workarounds:
            # The user reads the real repair first, so nodes may follow as a stopgap.
            return FixKind.NEW_NODE in self.rules_out
        return True

    def text(self) -> str:
        """Return the reason that completes a headline such as "shop/web would stay pending: ..."."""
        raise NotImplementedError

    def evidence(self) -> list[str]:
        """Return whole sentences that support the reason. A screen shows the first three."""
        return [as_sentence(fact.text) for fact in self.facts()[1:] if not fact.is_detail]

    def asides(self) -> list[str]:
        """Return the sentences of `evidence` that do not explain the reason. The default view leaves them out."""
        return [as_sentence(fact.text) for fact in self.facts()[1:] if fact.is_aside and not fact.is_detail]

    def exact_message(self) -> str:
        """Return the component's own message with Kubernetes' exact words, if it has one."""
        return ""

    def hint_commands(self) -> list[str]:
        """Return the shell commands that go with `hint`."""
        return []

    def details(self) -> Iterator[Remark]:
        """Yield the further facts that its fields hold."""
        return iter(())

    def summary(self) -> str:
        """Return `text` without what differs between workloads with the same cause."""
        return self.text()

    def key(self) -> str:
        """Return what is equal for workloads with the same cause on the same nodes."""
        return self.summary()

    def hint(self) -> str:
        """Return the advice for when no fix is verified."""
        return ""

    def alternative(self) -> str:
        """Return the advice to show beside a fix that adds costly nodes, cuts a request or selects other nodes."""
        return ""

    def stated_changes(self) -> list[str]:
        """Return the ends of the paths whose earlier values the cause gives, so that a screen need not repeat them."""
        return [fact.stated_change for fact in (*self.details(), *self.remarks) if fact.stated_change]

    def own_settings(self) -> Iterator[Setting]:
        """Yield the responsible fields that it knows without `mismatches`, the most likely first."""
        if self.owner or self.field:
            yield Setting(object=self.owner, path=pointer(*self.field.split(".")) if self.field else "")

    def candidates(self) -> Iterator[CandidateStep]:
        """Yield the fixes to try before the general ones."""
        return (step for remark in (*self.details(), *self.remarks) for step in remark.candidates)

    def without_failed_repair(self, repair_fails: Callable[[WorkloadKey, Operation], bool]) -> BlockCause:
        """Return the cause with other advice, if it advises a patch of a node agent that fails its trial."""
        return self

    def last_resort(self) -> LastResort | None:
        """Return the disruptive fixes to try if no other passes."""
        return None

    def facts(self) -> list[Remark]:
        """Return all that there is to say, the main fact first."""
        facts = (Remark(self.code, self.text()), *self.supporting_facts())
        return list({fact.text: fact for fact in facts if fact.text}.values())

    def supporting_facts(self) -> Iterator[Remark]:
        """Yield the facts that follow the reason, the most important first."""
        yield from self.details()
        yield from (replace(remark, text=remark.text or remark.reason) for remark in self.remarks)

    def facts_after(self, condition: str) -> Iterator[Remark]:
        """Yield the facts as those of another cause, under which this one holds on a condition."""
        first, *others = self.facts()
        yield replace(first, text=f"{condition}, {first.text}")
        yield from others

    def settings(self) -> list[Setting]:
        """Return the responsible fields, the most likely first."""
        own = [*self.own_settings(), *(setting for remark in self.remarks for setting in remark.settings)]
        compared = mismatch_settings(self.mismatches)
        return [*compared, *own] if self.is_comparison else [*own, *compared]

    def advice(self) -> str:
        """Return the advice that a report prints: to restore a lost value, or else a remark's hint, or else `hint`."""
        if restoration := self._restoration_advice():
            return f"{restoration.instruction}. Then check the result"
        remark = last_remark_with_hint(self.remarks)
        hint = remark.hint if remark else self.hint()
        return f"{hint}. {self.after_hint}" if hint and self.after_hint else hint

    def advice_commands(self) -> list[str]:
        """Return the shell commands that go with `advice`."""
        if restoration := self._restoration_advice():
            return restoration.commands
        remark = last_remark_with_hint(self.remarks)
        return list(remark.commands) if remark else self.hint_commands()

    def _restoration_advice(self) -> RestorationAdvice | None:
        """Return how to restore a label or resource, if the cause is that the cluster has lost one."""
        return restoration_advice(self.mismatches[0]) if self.mismatches and self.is_comparison else None

    def with_remarks(self, *remarks: Remark) -> Self:
        """Return a copy with further facts."""
        return replace(self, remarks=(*self.remarks, *remarks))


class ComparisonCause(BlockCause, frozen=True, kw_only=True):
    """A cause that words a failed comparison, and adds no setting behind it."""

    @property
    def is_comparison(self) -> bool:
        """See `BlockCause.is_comparison`."""
        return True


class WaitLink(Struct, frozen=True):
    """A `workload` waits for another. `code` is the kind of link, and `text` words it briefly."""

    workload: WorkloadKey
    waits_for: WorkloadKey
    code: str
    text: str


class WaitChain(Struct, frozen=True):
    """The links from a workload to the one with the root cause. In a cycle, one of its members is the `root`."""

    links: tuple[WaitLink, ...]
    root: BlockedWorkload
    is_cycle: bool = False


class BlockedWorkload(Struct, frozen=True):
    """A workload that does not get its pods, or whose pods cannot be evicted.

    Attributes:
        workload: The top of its chain of owners.
        stage: Where it stops. None if its pods run, but not as a scenario expects.
        cause: Why.
        pod_count: How many pods that affects. 0 if it is not known.
        pod: One of them.
        during: The event that blocks it, such as `node-loss`, if the question tries several.
        reasons: Why the nodes reject that pod, if they do.
        general_code: The code that the command reports in place of the cause's, such as `survives`.
        settings: The cause's settings at their owners. `blocked_workloads` sets them.
        chain: What it waits for, if another workload is blocked too.
    """

    workload: WorkloadKey
    stage: Stage | None
    cause: BlockCause
    pod_count: int = 0
    pod: Pod | None = None
    during: str = ""
    reasons: Sequence[ReasonGroup] = ()
    general_code: str = ""
    settings: Sequence[Setting] = ()
    chain: WaitChain | None = None


def named(obj: TopLevel | WorkloadKey) -> NamedObject:
    """Refer to an object in a cause."""
    if isinstance(obj, WorkloadKey):
        return NamedObject(kind=obj.kind, namespace=obj.namespace or None, name=obj.name)
    return NamedObject(kind=type(obj).__name__, namespace=obj.metadata.namespace or None, name=obj.name)
