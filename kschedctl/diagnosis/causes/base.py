"""What all causes have in common.

A cause is a frozen value that holds facts and words itself from them. For a pod that selects a retired tier of nodes:

    text()        "tier tin was retired", which completes the headline "shop/web would stay pending: ..."
    details()     "its successor is gold", which becomes a sentence of evidence
    settings()    the nodeSelector of Deployment shop/web
    candidates()  a patch that selects tier gold, which is reported only if a simulation shows that it helps
    hint()        advice in words, for when no fix passes its test
    proposals()   that advice as changes, so that it is not given if it fails

A subclass of `BlockCause` must define only `code` and `text`. `registry.py` lists the functions that detect causes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, ClassVar, Final, Self

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.mismatch import Mismatch, mismatch_settings
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.room import lacking_room

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.hint_parts import HintPart
    from kschedctl.diagnosis.causes.reasons import ReasonGroup
    from kschedctl.diagnosis.causes.restoration_advice import RestorationAdvice
    from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, LastResort


class RequestCut(Struct, frozen=True):
    """A neighbor's request whose reduction would make room for a pending pod.

    Attributes:
        workload: The neighbor.
        spec: The spec of its pods.
        node: The node.
        pod_count: How many of its pods run there.
        resource: The scarce resource.
        request: What each of them requests.
    """

    workload: WorkloadKey
    spec: PodSpec
    node: str
    pod_count: int
    resource: str
    request: int


OLD_PODS: Final = "OldPods"
"""The code of the remark that a rollout's own old pods are in the way."""


class Remark(Struct, frozen=True):
    """One fact about a cause, such as "its replicas rise from 2 to 8".

    Attributes:
        code: The kind of fact, such as `Growth`.
        text: The fact as a sentence, without its capital letter and full stop.
        hint: Advice that follows from the fact. This hint replaces the cause's own.
        settings: The fields of further objects that are in the way.
        candidates: Fixes that follow from the fact. Each is reported only if it passes a simulation.
        commands: The shell commands for `hint`.
        last_resorts: The kinds of fix to test before `hint` is given, if no other passes.
        reason: The words that it offers for the headline, if it is proved to be the cause. See `headline.py`.
        is_aside: Whether the fact does not explain the headline, so that the default view leaves the fact out.
        stated_change: If the fact gives a field's old and new value, the end of its path, such as `/spec/replicas`.
        hint_parts: The parts of `hint`, if one of them asks for a new node.
        hint_comes_first: Whether `hint` precedes the fixes that leave `settings` as they are.
        alternative: Advice to show beside a fix that does not repair the cause.
        is_measured: Whether it states sampled usage. It then precedes the facts that only add up requests.
        cut: The lower request of another workload that `hint` or `alternative` advises.
        proposals: The changes with which to test `hint`.
    """

    code: str
    text: str
    hint: str = ""
    settings: tuple[Setting, ...] = ()
    candidates: tuple[CandidateStep, ...] = ()
    commands: tuple[str, ...] = ()
    reason: str = ""
    is_aside: bool = False
    stated_change: str = ""
    last_resorts: tuple[LastResort, ...] = ()
    hint_parts: tuple[HintPart, ...] = ()
    hint_comes_first: bool = False
    alternative: str = ""
    is_measured: bool = False
    cut: RequestCut | None = None
    proposals: tuple[Proposal, ...] = ()


def last_remark_with_hint(remarks: Sequence[Remark]) -> Remark | None:
    """Return the remark whose hint counts. A later remark rests on more evidence than an earlier one."""
    return next((remark for remark in reversed(remarks) if remark.hint), None)


class BlockCause(Struct, frozen=True, kw_only=True):
    """Why a workload does not get its pods. A subclass adds its facts as fields, and may change the defaults.

    Attributes:
        code: A stable identifier for scripts.
        owner: The object that has the responsible setting. None stands for the pod.
        field: The setting's path in `owner` or in the pod, with dots, such as `spec.nodeSelector`.
        names_fault: Whether the cause names what is broken or misconfigured, such as a node pool at its limit. It is
            false for a symptom, such as "no node has enough cpu", behind which the diagnosis keeps looking. Reports
            state this as `decisive`.
        hint_comes_first: Whether the hint is the repair, so that a fix such as a new node only puts that off.
        has_only_own_fixes: Whether no change to the pod or its nodes would help, apart from its `candidates`.
        rules_out: The kinds of fix (`FixKind`) that would only hide the cause.
        after_hint: A sentence about what remains to do after the hint, such as deleting the pending pod.
        remarks: Further facts, found after the cause.
        mismatches: The comparisons that failed, the likeliest fault first.
        revised_hint: The advice that replaces the hint, if a trial has refuted one of its parts.
        hint_names_candidates: Whether the hint asks for the same changes as the candidates, and so fails with them.
    """

    hint_names_candidates: ClassVar[bool] = False

    code: str
    owner: NamedObject | None = None
    field: str = ""
    names_fault: bool = False
    hint_comes_first: bool = False
    has_only_own_fixes: bool = False
    rules_out: frozenset[str] = frozenset()
    after_hint: str = ""
    remarks: tuple[Remark, ...] = ()
    mismatches: tuple[Mismatch, ...] = ()
    revised_hint: str = ""

    @property
    def precise_code(self) -> str:
        """The cause's `type` in reports. Several classes may share a `code`, and override this to differ."""
        return self.code

    @property
    def is_comparison(self) -> bool:
        """Whether the cause only words its `mismatches`, and knows no deeper setting behind their two sides."""
        return False

    @property
    def names_workload(self) -> bool:
        """Whether `text` is a whole headline, which needs no opening such as "shop/web would stay pending:"."""
        return False

    @property
    def recurs(self) -> bool:
        """Whether the setting would block other pods too after these are fixed. Reports state this for scripts."""
        return False

    def rules_out_more_nodes(self) -> bool:
        """Return whether more nodes would only work around the cause, or would have the same fault.

        More nodes are a fair answer to a symptom. A fault needs its own repair.
        """
        if not self.names_fault:
            return False
        if self.hint_comes_first:
            # The user reads the real repair first, so nodes may follow as a stopgap.
            return FixKind.NEW_NODE in self.rules_out
        return True

    def text(self) -> str:
        """Return the reason that completes a headline such as "shop/web would stay pending: ..."."""
        raise NotImplementedError

    def evidence(self) -> list[str]:
        """Return whole sentences that support `text`. A screen shows the first three."""
        return [as_sentence(fact.text) for fact in self.facts()[1:]]

    def asides(self) -> list[str]:
        """Return the sentences of `evidence` that do not explain `text`. The default view leaves them out."""
        return [as_sentence(fact.text) for fact in self.facts()[1:] if fact.is_aside]

    def exact_message(self) -> str:
        """Return the Kubernetes message that the cause reproduces, such as an admission error, or an empty string."""
        return ""

    def hint_commands(self) -> list[str]:
        """Return the shell commands that go with `hint`."""
        return []

    def details(self) -> Iterator[Remark]:
        """Yield the supporting facts that follow from the cause's own fields. Other code adds `remarks` later."""
        return iter(())

    def as_evidence(self) -> Sequence[Remark]:
        """Return what the reader must still learn if another cause gets the headline, and no table shows it."""
        return ()

    def summary(self) -> str:
        """Return `text` without what differs between workloads with the same cause."""
        return self.text()

    def shared_text(self) -> str:
        """Return a short clause for a table row that lists several workloads. If it is empty, the row has `text`."""
        return ""

    def key(self) -> str:
        """Return the string by which reports group workloads that have the same cause on the same nodes."""
        return self.summary()

    def hint(self) -> str:
        """Return the advice for when no fix is verified."""
        return ""

    def hint_parts(self) -> Sequence[HintPart]:
        """Return the ways out that `hint` stands for, if one is a new node. They are tried before `hint` is given."""
        return ()

    def alternative(self) -> str:
        """Return the advice to show beside a fix that adds costly nodes, cuts a request or selects other nodes."""
        return ""

    def stated_changes(self) -> list[str]:
        """Return the path endings of the fields whose old values the facts give, so that no report repeats them."""
        return [fact.stated_change for fact in (*self.details(), *self.remarks) if fact.stated_change]

    def own_settings(self) -> Iterator[Setting]:
        """Yield the responsible fields other than those of `mismatches` and `remarks`, the most likely first."""
        if self.owner or self.field:
            yield Setting(object=self.owner, path=pointer(*self.field.split(".")) if self.field else "")

    def candidates(self) -> Iterator[CandidateStep]:
        """Yield the cause's own fixes, the best first. By default, these are the fixes that its facts propose."""
        return (step for remark in (*self.details(), *self.remarks) for step in remark.candidates)

    def disruptive_alternatives(self) -> Sequence[CandidateStep]:
        """Return the fixes that address this cause at another workload's expense, and so only follow a milder one."""
        return ()

    def proposals(self, workload: WorkloadKey) -> Sequence[Proposal]:
        """Return the alternative changes that `hint` asks for, if they are known. `workload` is the blocked one."""
        if not self.hint_names_candidates:
            return ()
        from kschedctl.diagnosis.causes.steps.candidate import as_proposals  # Only a failure needs this import.

        return as_proposals(self.candidates(), workload)

    def last_resorts(self) -> Sequence[LastResort]:
        """Return the kinds of fix to try if no other passes, the best first."""
        return ()

    def facts(self) -> list[Remark]:
        """Return `text` as a fact, followed by the supporting facts. Empty and repeated texts are left out."""
        facts = [Remark(self.code, self.text()), *self.supporting_facts()]
        fact_by_text = {fact.text: fact for fact in facts if fact.text}
        return list(fact_by_text.values())

    def supporting_facts(self) -> Iterator[Remark]:
        """Yield the facts that follow the headline, the most important first."""
        yield from self.details()
        for remark in self.remarks:
            # Some remarks have only words for a headline, which serve as evidence here.
            yield replace(remark, text=remark.text or remark.reason)

    def settings(self) -> list[Setting]:
        """Return all responsible fields, the most likely first."""
        own_settings = list(self.own_settings())
        for remark in self.remarks:
            own_settings.extend(remark.settings)
        compared_settings = mismatch_settings(self.mismatches)
        if self.is_comparison:
            return [*compared_settings, *own_settings]
        return [*own_settings, *compared_settings]

    def advice(self) -> str:
        """Return the advice that a report prints: to restore a lost value, or else a remark's hint, or else `hint`."""
        if restoration := self._restoration_advice():
            return f"{restoration.instruction}. Then check the result"
        remark = last_remark_with_hint(self.remarks)
        hint = self.revised_hint or (remark.hint if remark else self.hint())
        return f"{hint}. {self.after_hint}" if hint and self.after_hint else hint

    def advice_parts(self) -> Sequence[HintPart]:
        """Return the parts of the hint that `advice` gives."""
        if self._restoration_advice():
            return ()
        remark = last_remark_with_hint(self.remarks)
        return remark.hint_parts if remark else self.hint_parts()

    def advice_commands(self) -> list[str]:
        """Return the shell commands that go with `advice`."""
        if restoration := self._restoration_advice():
            return restoration.commands
        remark = last_remark_with_hint(self.remarks)
        return list(remark.commands) if remark else self.hint_commands()

    def advice_proposals(self, workload: WorkloadKey) -> Sequence[Proposal]:
        """Return the changes with which to test `advice`."""
        if self.revised_hint or self._restoration_advice():
            return ()
        remark = last_remark_with_hint(self.remarks)
        return remark.proposals if remark else self.proposals(workload)

    def _restoration_advice(self) -> RestorationAdvice | None:
        """Return how to restore a label or resource, if the cause is that the cluster has lost one."""
        from kschedctl.diagnosis.causes.restoration_advice import (
            restoration_advice,  # Only a failure needs this import.
        )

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
    """One `workload` waits for another. `code` is the kind of link, such as `Webhook`, and `text` is a sentence."""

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
        workload: The topmost owner of the pods, such as a Deployment.
        stage: The stage at which the pods stop. None if the pods run, but not as a scenario expects.
        cause: Why the pods stop.
        pod_count: How many pods are affected, or 0 if that is not known.
        pod: One of the affected pods.
        during: The disruption that blocks the workload, such as `node-loss`, if the command tries several.
        reasons: Why the nodes reject `pod`, if they do.
        general_code: The code that the command reports in place of the cause's, such as `survives`.
        settings: The cause's settings in the objects that own them. `blocked_workloads` fills in this field.
        chain: The links to the root cause, if the workload waits for another blocked workload.
        origins: For each of the `settings` that an apply keeps from the live object, a sentence on who has set it.
        was_pending: Whether `pod` is pending in the input, and so belongs to a revision that is already deployed.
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
    origins: Sequence[str] = ()
    was_pending: bool = False

    @property
    def lacks_room(self) -> bool:
        """Whether some node would take its pod if that node had more free capacity."""
        return bool(lacking_room([(reason.cause, reason.nodes) for reason in self.reasons]))


def named(obj: TopLevel | WorkloadKey) -> NamedObject:
    """Return the kind, namespace and name by which a report refers to an object or a workload."""
    if isinstance(obj, WorkloadKey):
        return NamedObject(kind=obj.kind, namespace=obj.namespace or None, name=obj.name)
    return NamedObject(kind=type(obj).__name__, namespace=obj.metadata.namespace or None, name=obj.name)


def key_of_named(obj: NamedObject) -> WorkloadKey:
    """Undo `named`."""
    return WorkloadKey(obj.kind, obj.namespace or "", obj.name)
