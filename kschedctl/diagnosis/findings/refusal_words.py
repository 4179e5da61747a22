"""Put what admission refuses into words: the cause first, and then the API server's own message."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection, LimitBreach, RuleViolation
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.wording import MAX_CLAUSE, agreeing, pods_of, title_of, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.wording import Wording, quotation
from kschedctl.objects.text.phrases import as_sentence, format_names

"""In the API server's message, the policy precedes these words, and the message of its author follows them."""
_NO_MESSAGE: Final = "failed expression: "
"""The API server's message for a validation whose author has written none starts with these words."""
_DEMANDS_KEY: Final = re.compile(r"""["'](?P<key>[\w./-]+)["'] in object\.metadata\.(?P<noun>label|annotation)s""")


class Refusal(NamedTuple):
    """The requests that one rule refuses in the same words.

    Attributes:
        subjects: The objects, or the workloads of pods.
        violations: What the rule has found.
        part: What is refused of each subject, such as `eviction` or `Pod`. Empty for the object itself.
        is_sent: False for a pod that its workload does not need yet.
    """

    subjects: Sequence[WorkloadKey]
    violations: Sequence[RuleViolation]
    part: str
    is_sent: bool

    @property
    def first(self) -> RuleViolation:
        """The first violation."""
        return self.violations[0]

    @property
    def culprit(self) -> WorkloadKey:
        """The object that has the rule, or that is missing."""
        assert self.first.culprit is not None
        return WorkloadKey(*self.first.culprit)

    @property
    def target(self) -> str:
        """What is refused, such as `the new pods of Deployment shop/web`."""
        titles = titles_of(self.subjects)
        if self.part == "Pod":
            return f"the {'new' if self.is_sent else 'next'} pods of {titles}"
        return f"the {self.part} of {titles}" if self.part else titles

    @property
    def rejects(self) -> str:
        """The verb, which shows whether the refusal is certain."""
        return "would reject" if self.first.is_certain else "may reject"

    @property
    def errors(self) -> str:
        """The messages of the violations."""
        return str(AdmissionRejection(tuple(self.violations)))

    @property
    def quoted(self) -> str:
        """The errors as a sentence."""
        return as_sentence(f"The error {'is' if self.first.is_certain else 'would be'}: {self.errors}")

    @property
    def origin(self) -> str:
        """The sentence that says whose rule it is, for a screen that does not quote the whole error."""
        return as_sentence(self.first.origin) if self.first.is_immutable and self.first.origin else ""

    def words(self) -> Wording:
        """Return the message and the evidence of its finding."""
        return _WORDS_BY_RULE.get(self.first.rule, _rejected)(self)


def uses_missing(workloads: Sequence[WorkloadKey], missing: WorkloadKey) -> str:
    """Say that workloads name an object which the input proves not to exist."""
    verb = agreeing(workloads, "uses", "use")
    return f"{titles_of(workloads)} {verb} {missing.kind} {missing.name}, which does not exist"


def _short_path(violation: RuleViolation) -> str:
    """Return the path of the field at fault, without the way to the pod template."""
    return violation.path.rpartition("template.spec.")[2]


def _rejected(refusal: Refusal) -> Wording:
    first = refusal.first
    message = f"the API server {refusal.rejects} {refusal.target}"
    if first.flaw:
        return Wording(f"{message}: it {first.flaw}", (as_sentence(first.origin), refusal.quoted))
    field = _short_path(first)
    if first.is_immutable and field:
        changed_field = first.changed_path if field == "spec" and first.changed_path else field
        message += f", because its {changed_field} field is immutable"
    elif first.culprit and field:
        message = f"the {field.partition('[')[0]} of {refusal.target} conflicts with {title_of(refusal.culprit)}"
    elif first.culprit:
        message = f"{title_of(refusal.culprit)} {refusal.rejects} {refusal.target}"
    elif field:
        message += f" for an invalid {field}"
    other_fields = list(
        dict.fromkeys(path for path in map(_short_path, refusal.violations) if path not in ("", field))
    )
    if other_fields and len(refusal.errors) > 2 * MAX_CLAUSE:  # All errors would push their edits off the screen.
        first_error = refusal._replace(violations=[first]).quoted
        further_errors = f"There are further errors in {format_names(other_fields, 4)}."
        return Wording(message, (first_error, further_errors, refusal.quoted), asides=(refusal.quoted,))
    # The API server's usual error for an immutable field says no more than the message.
    is_repeated = first.is_immutable and field and refusal.errors.endswith(": field is immutable")
    return Wording(message, (refusal.quoted,), asides=(refusal.quoted,) if is_repeated else ())


def _missing_namespace(refusal: Refusal) -> Wording:
    name = refusal.culprit.name
    if refusal.first.is_certain:
        return Wording(
            f"namespace {name} does not exist", (f'The API server would answer: namespaces "{name}" not found.',)
        )
    return Wording(
        f"namespace {name} may not exist",
        (
            "It is in neither the cluster input nor the manifests. Without it, the API server answers: "
            f'namespaces "{name}" not found.',
        ),
    )


def _terminating_namespace(refusal: Refusal) -> Wording:
    return Wording(f"namespace {refusal.culprit.name} is being deleted", (refusal.quoted,))


def _namespace_selector(refusal: Refusal) -> Wording:
    message = f"namespace {refusal.culprit.name} may restrict its pods to nodes with {refusal.first.required}"
    return Wording(message, (as_sentence(refusal.errors),))


def _missing_class(refusal: Refusal) -> Wording:
    closest = refusal.first.closest_name
    evidence = ("The API server rejects every new pod that names it.", closest and f"The closest name is {closest}.")
    return Wording(uses_missing(refusal.subjects, refusal.culprit), evidence)


def _missing_account(refusal: Refusal) -> Wording:
    is_absent = refusal.first.is_certain and refusal.first.is_absent
    reason = uses_missing(refusal.subjects, refusal.culprit) if is_absent else refusal.errors
    return Wording(reason, (as_sentence(refusal.first.origin),) if refusal.first.origin else ())


def _pod_security(refusal: Refusal) -> Wording:
    level = f"Pod Security level {refusal.first.required}"
    # The details of the restricted level's controls would fill half a screen, so their names come first.
    controls = re.sub(r" \([^()]*\)", "", refusal.errors.partition('": ')[2])
    summary = f"The violations are {controls}." if len(refusal.errors) > 2 * MAX_CLAUSE else ""
    default = refusal.first.origin
    enforces = "probably enforces" if default else "enforces"
    return Wording(
        f"namespace {refusal.culprit.name} {enforces} {level}, which {refusal.rejects} {refusal.target}",
        (default and as_sentence(default), summary, refusal.quoted),
    )


def _limit_range(refusal: Refusal) -> Wording:
    from kschedctl.control_plane.admission.refusal_wording import refusal_wording  # only a refusal needs it

    same_bound = tuple(other for other in refusal.violations if other.settings[:1] == refusal.first.settings[:1])
    detail = refusal_wording(str(AdmissionRejection(same_bound)), refusal.culprit.namespace, problems=same_bound)
    breaches = list(dict.fromkeys(violation.breach for violation in refusal.violations if violation.breach))
    if not breaches:
        return Wording(
            f"{title_of(refusal.culprit)} {refusal.rejects} {refusal.target}", (refusal.quoted,), detail.advice
        )
    subjects_by_rule = group_pairs((replace(breach, subject=""), breach.subject) for breach in breaches)
    evidence = [_breach_sentence(subjects, breach) for breach, subjects in subjects_by_rule.items()]
    reason = f"in {titles_of(refusal.subjects)}, {detail.reason}"
    # The headline has the amounts of the first rule, so its error would say them once more.
    asides: tuple[str, ...] = (refusal.quoted,) if len(subjects_by_rule) == 1 else ()
    if len(breaches) == 1 and not breaches[0].default_limit and breaches[0].subject in detail.reason:
        asides += tuple(evidence)  # The headline names the container and the LimitRange too.
    return Wording(reason, (*evidence, refusal.quoted), detail.advice, asides=asides)


def _breach_sentence(subjects: Sequence[str], breach: LimitBreach) -> str:
    """Say what violates a rule. If a default does, say why it applies, since the template does not show it."""
    names = " and ".join(subjects)
    limit_range = f"LimitRange {breach.limit_range}"
    if breach.default_limit:
        verb = "set" if len(subjects) > 1 else "sets"
        return as_sentence(
            f"{names} {verb} no {breach.resource} limit, so {breach.default_setting} of {limit_range} applies"
        )
    verb = "violate" if len(subjects) > 1 else "violates"
    return as_sentence(f"{names} {verb} {breach.setting} of {limit_range}")


def _priority_without_quota(refusal: Refusal) -> Wording:
    from kschedctl.control_plane.admission.refusal_wording import priority_quota_wording  # only a refusal needs it

    class_name = refusal.first.required
    detail = priority_quota_wording(class_name, refusal.subjects[0].namespace)
    return Wording(
        f"PriorityClass {class_name} of {titles_of(refusal.subjects)} needs a ResourceQuota",
        (f"Platform {refusal.errors}.",),
        detail.advice,
        detail.commands,
    )


def _denial(refusal: Refusal) -> str:
    verb = "denies" if refusal.first.is_certain else "may deny"
    return f"admission policy {refusal.culprit.name} {verb} {refusal.target}"


def _authors_message(refusal: Refusal) -> str:
    """Return the message that a policy's author has written for the failed validation, or an empty string."""
    message = refusal.first.policy_message
    return "" if message.startswith(_NO_MESSAGE) else message


def _denial_with_quotation(refusal: Refusal) -> str:
    """Quote the policy's author. Return an empty string if there is no message, or it is too long for a headline."""
    reason = _authors_message(refusal)
    clause = f'{_denial(refusal)} with "{reason}"'
    return clause if reason and len(clause) <= MAX_CLAUSE else ""


def _policy(refusal: Refusal) -> Wording:
    reason = _authors_message(refusal)
    expression = refusal.first.expression
    is_quotable = refusal.part in ("", "Pod") and 0 < len(expression) <= MAX_CLAUSE and expression not in reason
    place = "pod template" if refusal.part else "manifest"
    advice = f"Change the {place} so that `{expression}` is true, or ask the policy's owner for an exemption"
    if demand := _DEMANDS_KEY.fullmatch(expression):
        advice = f"Add the {demand['noun']} {demand['key']} to the {place}, or ask the policy's owner for an exemption"
    values = " and ".join(refusal.first.read_values) if len(refusal.subjects) == 1 else ""
    if not is_quotable:
        is_editable = values and refusal.part in ("", "Pod")
        advice = f"Change the {place} to meet the policy, or ask its owner for an exemption" if is_editable else ""
    if advice and values:
        advice += f". The {place} now has {values}"
    if advice and (parameters := refusal.first.parameters):
        advice += f". The policy's params are in {WorkloadKey(*parameters).in_words}"
    evidence = (as_sentence(refusal.errors),)
    quoting = _denial_with_quotation(refusal)
    # The API server's own words add nothing if the headline has the message, or the advice has the expression.
    is_repeated = len(refusal.violations) == 1 and bool(quoting or (is_quotable and not reason))
    return Wording(quoting or _denial(refusal), evidence, advice, asides=evidence if is_repeated else ())


def _mutation(refusal: Refusal) -> Wording:
    evidence = (as_sentence(refusal.errors), "kschedctl does not run such policies.")
    return Wording(f"a policy may change {pods_of(refusal.subjects, 'the pods')}", evidence)


def _rejected_dry_run(refusal: Refusal) -> Wording:
    return Wording(f"the API server rejects {refusal.target} in a dry run", quotation("It answered", refusal.errors))


def no_dry_run(target: str, reason: str) -> Wording:
    """Say that the API server has not evaluated something."""
    return Wording(
        f"there was no dry run for {target}, so only the offline checks apply",
        quotation("The reason is", reason),
    )


def _unanswered_dry_run(refusal: Refusal) -> Wording:
    return no_dry_run(pods_of(refusal.subjects, "the pods"), refusal.errors)


_WORDS_BY_RULE: Final[Mapping[str, Callable[[Refusal], Wording]]] = {
    "namespace-missing": _missing_namespace,
    "namespace-terminating": _terminating_namespace,
    "namespace-node-selector": _namespace_selector,
    "service-account-missing": _missing_account,
    "priority-class-missing": _missing_class,
    "runtime-class-missing": _missing_class,
    "pod-security": _pod_security,
    "limit-range-rejected": _limit_range,
    "priority-needs-quota": _priority_without_quota,
    "admission-policy": _policy,
    "mutation-unknown": _mutation,
    "dry-run-pod-rejected": _rejected_dry_run,
    "dry-run-failed": _unanswered_dry_run,
    "dry-run-skipped": _unanswered_dry_run,
}
