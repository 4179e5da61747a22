"""What all causes have in common. A topic module defines its causes, and `registry.py` lists their detectors."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Final, Self

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.naming import kubectl_command
from kschedctl.objects.json_patch import Operation, pointer, split_pointer
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.mismatch import Mismatch, mismatch_settings
from kschedctl.objects.phrases import as_sentence
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.well_known import REGION, ZONE
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.causes.reasons import ReasonGroup
    from kschedctl.causes.steps.step import ChangeStep, LastResort

DELETE_POD_STEP: Final = "Then delete the pending pod, because its StatefulSet does not replace it"
_RESTORED_FIELDS: Final = ("/metadata/labels/", "/status/allocatable/")
_KUBELET_CHECKS: Final = {
    "ephemeral-storage": "localStorageCapacityIsolation is true and the reserved storage is not too high",
    "pods": "maxPods and podsPerCore are high enough",
}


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
    candidates: tuple[ChangeStep, ...] = ()
    commands: tuple[str, ...] = ()
    reason: str = ""
    covers_symptom: bool = False
    is_detail: bool = False
    is_aside: bool = False
    stated_change: str = ""
    requirement: str = ""
    headline_clause: str = ""


class BlockCause(Struct, frozen=True, kw_only=True):
    """Why a workload does not get its pods. A subclass adds its facts as fields, and may change the defaults.

    Attributes:
        code: A stable identifier for scripts.
        owner: The object that has the setting, unless the workload does.
        field: The setting's path in that object, or else in the pod, with dots.
        is_decisive: Whether other changes, such as more nodes, would only work around it.
        recurs: Whether the setting would affect other pods too after a fix for these.
        hint_first: Whether its hint precedes verified fixes, which only postpone the problem or pay for it.
        is_hint_tested: Whether its hint has passed a simulation, although `--changes` cannot express it.
        rules_out: The kinds of fix that would only hide it.
        has_all_fixes: Whether no change to the pod or its nodes is worth trying beside `candidates`.
        needs_pod_deletion: Whether its hint changes a template whose pending pod is not replaced.
        remarks: Further facts, found after the cause.
        mismatches: The comparisons that failed, the likeliest fault first.
    """

    code: str
    owner: NamedObject | None = None
    field: str = ""
    is_decisive: bool = False
    recurs: bool = False
    hint_first: bool = False
    is_hint_tested: bool = False
    rules_out: frozenset[str] = frozenset()
    has_all_fixes: bool = False
    needs_pod_deletion: bool = False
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
    def hint_stops_pods(self) -> bool:
        """Whether following `hint` stops running pods, so that a safe fix comes before it."""
        return False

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

    def candidates(self) -> Iterator[ChangeStep]:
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
        """Return the hint, or that of the last remark that has one. No hint changes what running pods prove right."""
        hint = next((remark.hint for remark in reversed(self.remarks) if remark.hint), "") or self.hint()
        if restoration := self._restoration():
            return f"{restoration}. Then check the result"
        return f"{hint}. {DELETE_POD_STEP}" if hint and self.needs_pod_deletion else hint

    def advice_commands(self) -> list[str]:
        """Return the shell commands that go with `advice`."""
        if self._restoration() and (has := self.mismatches[0].has) and has.object:
            is_label = has.path.startswith("/metadata/labels/")
            output = ["--show-labels"] if is_label else ["-o", "jsonpath={.status.allocatable}"]
            holder = has.object
            check = kubectl_command("get", holder.kind.lower(), holder.name, *output, namespace=holder.namespace)
            if not is_label and "/" in split_pointer(has.path)[2]:  # find the pod of the device plugin first
                return [kubectl_command("get", "pods", "-A", f"--field-selector=spec.nodeName={holder.name}"), check]
            return [check]
        remark = next((remark for remark in reversed(self.remarks) if remark.hint), None)
        return list(remark.commands) if remark else self.hint_commands()

    def _restoration(self) -> str:
        has = self.mismatches[0].has if self.mismatches and self.is_comparison else None
        if not (has and has.source and has.object and has.path.startswith(_RESTORED_FIELDS)):
            return ""
        kind, name = split_pointer(has.path)[1:3]
        holder = f"{has.object.kind} {has.object.name}"
        if kind == "labels" and not has.before and name in (ZONE, REGION):
            return f"Look up the {name.rpartition('/')[2]} in which {holder} runs, and restore its label {name}"
        if kind == "labels":
            return f"Restore the label {name}{f'={has.before}' if has.before else ''} on {holder}"
        if name.startswith("hugepages-"):
            return (
                f"Restore the {name} of {holder} with nr_hugepages under /sys/kernel/mm/hugepages, "
                "and restart its kubelet"
            )
        if "/" in name:
            return f"Read the log of the device plugin for {name} on {holder}, and restart that plugin's pod"
        check = _KUBELET_CHECKS.get(name, "kubeReserved and systemReserved are not too high")
        return (
            f"Check that {check} in the kubelet configuration of {holder}, "
            f"and restart the kubelet to restore its allocatable {name}"
        )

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
