"""A cause whose facts come from the component that blocks the pods."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, Self

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, BlockedWorkload, Remark, named
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.phrases import as_sentence
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import Setting
from kschedctl.objects.wording import Wording
from kschedctl.simulation.stages import BlockReason
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.simulation.records import Records
    from kschedctl.simulation.session import Session
    from kschedctl.whatif.simulate import SimulationResult


class SettledState(Protocol):
    """What a cause may read of the cluster in which its workload is blocked."""

    @property
    def session(self) -> Session:
        """The cluster after the simulation."""

    @property
    def records(self) -> Records:
        """What its components recorded."""

    @property
    def result(self) -> SimulationResult | None:
        """The simulation, if the command ran one."""

    @property
    def cache(self) -> dict[Hashable, Any]:
        """Results that several causes share."""


class StageCause(BlockCause, frozen=True, kw_only=True):
    """Why pods stop before or after the filters. A subclass adds the advice and the fixes for one kind of rule.

    Attributes:
        workload: The blocked workload.
        reason: What the component has found.
        further_facts: What follows from that.
        pod: One of the blocked pods, if it is known.
        tested_rollback: The ReplicaSet that the advice rolls back to, if a simulation shows that this works.
        rule_kind: The kind of object that holds such rules, at `field`. Without one, `field` is the workload's.
        usual_hint: The advice, unless the reason has its own.
        is_fixable: Whether a simulation can verify a fix.
        is_lasting: Whether every pod of a template gets the same answer, so that a running one shows a change.
        is_typed_by_code: Whether reports have always given its code as its type.
    """

    rule_kind: ClassVar[str] = ""
    usual_hint: ClassVar[str] = ""
    is_fixable: ClassVar[bool] = True
    is_lasting: ClassVar[bool] = False
    is_typed_by_code: ClassVar[bool] = False

    workload: WorkloadKey
    reason: BlockReason
    further_facts: tuple[str, ...] = ()
    pod: Pod | None = None
    tested_rollback: str | None = None

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Return it with the facts that only the cluster has."""
        return replace(self, pod=entry.pod)

    @property
    def precise_code(self) -> str:
        """The name of the subclass, or else the code."""
        return self.code if type(self) is StageCause or self.is_typed_by_code else type(self).__name__

    @property
    def words(self) -> Wording:
        """What the diagnostic says."""
        return self.reason.wording or self.own_words()

    def own_words(self) -> Wording:
        """Word a reason that its component has not worded."""
        return Wording(self.reason.text)

    def exact_message(self) -> str:
        """See `BlockCause.exact_message`."""
        return "; ".join(fact.text for fact in self.facts())

    def facts(self) -> list[Remark]:
        """Start with the component's message, which has Kubernetes' exact words."""
        return [Remark(self.code, self.reason.text), *self.supporting_facts()]

    @property
    def names_workload(self) -> bool:
        """See `BlockCause.names_workload`."""
        return self.words.names_workload

    def text(self) -> str:
        """See `BlockCause.text`."""
        return self.words.reason

    def evidence(self) -> list[str]:
        """See `BlockCause.evidence`."""
        return [*self.words.evidence, *(as_sentence(fact.text) for fact in self.facts()[1:])]

    def asides(self) -> list[str]:
        """See `BlockCause.asides`."""
        return [*self.words.asides, *super().asides()]

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return list(self.words.commands) if self.hint() == self.words.advice else []

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        return (Remark(self.code, fact) for fact in self.further_facts)

    def key(self) -> str:
        """See `BlockCause.key`."""
        reason = self.reason
        is_shared = reason.blocker and reason.blocker != self.workload and reason.blocker.kind not in ("Node", "Pod")
        return f"{self.code} {reason.stage} {reason.blocker}" if is_shared else self.text()

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return self.reason.next_step or self.words.advice or self.usual_hint

    def own_settings(self) -> Iterator[Setting]:
        """Yield the fields that the component names, and `field` if it names none of that object."""
        blocker = self.reason.blocker
        owner = named(blocker) if blocker and blocker.kind == self.rule_kind else None
        yield from self.reason.settings
        is_known = self.field and (owner or not self.rule_kind)
        if is_known and all(setting.object != owner for setting in self.reason.settings):
            yield Setting(object=owner, path=pointer(*self.field.split(".")))

    def settings(self) -> list[Setting]:
        """Give each field its side: the workload's need something, and those of a rule or another object decide."""
        settings = super().settings()
        is_own = [setting.object in (None, named(self.workload)) for setting in settings]
        if all(is_own) or any(setting.side for setting in self.reason.settings):
            return settings
        pairs = zip(settings, is_own, strict=True)
        return [replace(setting, side="needs" if own else "has") for setting, own in pairs]

    def entry(self, pod_count: int = 0, pod: Pod | None = None) -> BlockedWorkload:
        """Return its workload as blocked by it."""
        return BlockedWorkload(self.workload, self.reason.stage, replace(self, pod=pod), pod_count, pod)
