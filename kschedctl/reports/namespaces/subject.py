"""The headline and the sentences of the capacity by namespace."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_sums, format_total
from kschedctl.reports.diagnostic.subject import OverviewForm, ScreenSubject
from kschedctl.reports.namespaces.model import NamespaceCapacity, QuotaPromise
from kschedctl.reports.namespaces.table import is_nearly_full, leading_table, ranked_namespaces
from kschedctl.reports.wording.money import unpriced_text
from kschedctl.reports.wording.sentences import join_names
from kschedctl.reports.wording.set_aside import SetAside, set_aside_sentences

_QUESTION = "what the namespaces request and are promised"


def namespaces_subject(report: NamespaceCapacity) -> ScreenSubject:
    """Lead with the tightest promise and the table, unless the changes do not fit."""
    if report.unfit_workloads:
        return ScreenSubject(result="The changes do not fit", question=_QUESTION, failure="The changes do not fit")
    needs_attention = any(use.exceeded_at_maximum or any(map(is_nearly_full, use.quotas)) for use in report.namespaces)
    return ScreenSubject(
        result=_promise_clause(report, report.promises[0]) if report.promises else _clause_without_quotas(report),
        question=_QUESTION,
        evidence=list(_sentences(report)),
        warnings=list(_warnings(report)),
        is_qualified=needs_attention or any(promise.exceeds_free for promise in report.promises),
        overview=OverviewForm(table=leading_table(report)),
    )


def _promise_clause(report: NamespaceCapacity, promise: QuotaPromise) -> str:
    promised, free = format_sums(promise.resource, (promise.promised, promise.free))
    amount = f"{promised} more {promise.resource}" if promise.promised else f"no more {promise.resource}"
    link = "but" if promise.exceeds_free else "and"
    limited = [use for use in report.namespaces if promise.resource in use.allowed]
    if len(promise.namespaces) == len(limited) > 1:
        return f"Quotas promise {amount}, {link} the pools of those teams have {free} free"
    whose = "their" if promise.namespaces[1:] else "its"
    return f"Quotas promise {join_names(promise.namespaces, 3)} {amount}, {link} {whose} pools have {free} free"


def _clause_without_quotas(report: NamespaceCapacity) -> str:
    cpu = format_total("cpu", sum(use.requested.get("cpu", 0) for use in report.namespaces))
    count = len(report.namespaces)
    return (
        f"{plural(count, 'namespace')} {'requests' if count == 1 else 'request'} {cpu} cpu, and no quota limits that"
    )


def _sentences(report: NamespaceCapacity) -> Iterator[str]:
    exceeded = [promise for promise in report.promises if promise.exceeds_free]
    if others := [promise.resource for promise in exceeded[1:]]:
        yield f"Quotas also promise more {join_names(others, 3)} than is free."
    if stopped := [use.namespace for use in ranked_namespaces(report) if use.exceeded_at_maximum]:
        verb = "reach their quotas before their" if stopped[1:] else "reaches its quota before its"
        yield f"{join_names(stopped, 3)} {verb} autoscalers' maximum."
    for promise in report.promises[:1]:
        if count := sum(promise.resource not in use.allowed for use in report.namespaces):
            subject = f"{count} of {len(report.namespaces)} namespaces {'has' if count == 1 else 'have'}"
            yield f"{subject} no {promise.resource} quota, and can take the free capacity first."


def _warnings(report: NamespaceCapacity) -> Iterator[str]:
    """Say what the figures leave out."""
    for promise in report.promises[:1]:
        if promise.exceeds_free and promise.autoscaled_pools:
            yield "The free capacity is that of today's nodes, and an autoscaler can add more."
    if report.bill and report.bill.unpriced_nodes:
        yield unpriced_text(len(report.bill.unpriced_nodes))
    yield from set_aside_sentences(SetAside(), other_pending=report.cluster.already_pending)
