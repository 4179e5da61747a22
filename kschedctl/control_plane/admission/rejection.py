"""Rejection by the API server, represented as a result rather than an exception."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from kschedctl.control_plane.admission.refused_fields import field_tokens
from kschedctl.objects.patches.json_patch import Operation, add_op, pointer, remove_op, replace_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.report_object import Setting

RequiredValues = tuple[tuple[str, str | bool | int | tuple[str, ...]], ...]
"""JSON Pointers into a pod, each with a value."""


class LimitBreach(Struct, frozen=True):
    """Who breaks which setting of a LimitRange. The API server's message names neither."""

    subject: str
    """The container or the pod, such as `container app`."""
    setting: str
    """The setting, such as `max.cpu`."""
    limit_range: str
    """The namespace and name of the LimitRange."""
    resource: str
    """The resource of that setting."""
    default_limit: str = ""
    """The limit that the LimitRange supplies, if the container sets none and that leads to the error."""
    default_setting: str = ""
    """The setting that supplies it, such as `default.cpu`."""


class FieldEdit(Struct, frozen=True):
    """An edit that removes a validation error."""

    instruction: str
    """The edit in words, such as `Set restartPolicy to Never`."""
    path: str
    """The field to edit, written like `FieldProblem.path`."""
    value: str | int | None = None
    """The field's new value, or None to remove the field."""
    is_new: bool = False
    """Whether the manifest may lack the field."""

    @property
    def operation(self) -> Operation:
        """The edit as a part of a JSON Patch."""
        tokens = field_tokens(self.path)
        if self.value is None:
            return remove_op(*tokens)
        return add_op(self.value, *tokens) if self.is_new else replace_op(self.value, *tokens)

    def proposal(self, keys: Iterable[tuple[str, str, str]]) -> Proposal:
        """Propose the edit for some objects, each given by its kind, namespace and name."""
        return Proposal(self.instruction, patches=[ProposedPatch.of(key, self.operation) for key in keys])


class FieldProblem(Struct, frozen=True):
    """One validation or admission error."""

    path: str
    """Field path, as the API server writes it: `spec.containers[0].name`; "" for the object as a whole."""
    message: str
    """The API server's message, without the field path."""
    hint: str | None = None
    """A suggested fix, if the message does not imply one."""
    limit_range: str = ""
    """The name of the LimitRange that causes the error, if one does."""
    origin: str = ""
    """A clause that names the setting of that LimitRange, which the API server's message does not."""
    settings: tuple[Setting, ...] = ()
    """That setting, and the field of the pod that conflicts with it."""
    resource: str = ""
    """The resource whose request conflicts with its limit, if that is the error."""
    breach: LimitBreach | None = None
    """The facts behind `origin`, if a LimitRange causes the error."""
    correction: str = ""
    """The edit that the message implies, as an instruction such as `Set restartPolicy to OnFailure or Never`."""
    edits: tuple[FieldEdit, ...] = ()
    """The alternative ways to make that correction, unless it needs a value that only the user knows."""
    changed_path: str = ""
    """The immutable field that has changed. The API server may name only its parent in `path`."""

    def __str__(self) -> str:
        return f"{self.path}: {self.message}" if self.path else self.message


class RuleViolation(FieldProblem, frozen=True, kw_only=True):
    """Why an admission plugin refuses a request, or may. Its `settings` name the fields on both sides."""

    rule: str = "admission-denied"
    """The id of the finding that reports it. Empty if the pod's own result says all that is known."""
    culprit: tuple[str, str, str] | None = None
    """The kind, namespace and name of the object that holds the rule, or that is missing."""
    required: str = ""
    """The value that the rule demands, if it is a single one."""
    expression: str = ""
    """The expression of a policy that is false for the request."""
    read_values: tuple[str, ...] = ()
    """The fields that it reads with their values, such as `image: nginx`."""
    parameters: tuple[str, str, str] | None = None
    """The kind, namespace and name of the object that it reads as `params`."""
    required_values: RequiredValues = ()
    """The fields of the pod that it demands, with their values. They are tried as a fix."""
    is_certain: bool = True
    """False if it depends on something that the input lacks, which the message then names."""
    needs_exemption: bool = False
    """Whether a policy that reads the object may deny it, unless the unknown user is exempt."""
    is_invalid: bool = False
    """Whether the error is in what the scheduler reads of a pod, so that reports call that pod invalid."""
    is_immutable: bool = False
    """Whether it would pass if the live object were deleted first."""
    kind: str = ""
    """The kind of the refused object, if that is one which a controller must create before a pod."""
    closest_name: str = ""
    """The name that a missing culprit may be a misspelling of."""
    flaw: str = ""
    """What is wrong with the manifest in plain words that follow "it", such as `lists PORT twice in env`."""
    next_step: str = ""
    """What to do, if that is more specific than the step of the finding."""
    proposals: tuple[Proposal, ...] = ()
    """Changes to other objects that may let the request through."""
    policy_message: str = ""
    """The end of `message` that comes from the policy that denies the request."""
    is_absent: bool = False
    """Whether a missing culprit is missing regardless of the release, which neither deletes nor declares it."""

    @classmethod
    def of(cls, problem: FieldProblem, **fields: Any) -> RuleViolation:
        """Add the rule to an error."""
        return cls(**asdict(problem) | fields)


class AdmissionRejection(Struct, frozen=True):
    """All the reasons why the API server would reject a new pod."""

    errors: tuple[FieldProblem, ...]
    violations: tuple[RuleViolation, ...] = ()
    """All that the plugins found, with what is in doubt or accepted."""
    pod: Any = None
    """The `AdmittedPod` that it would be, unless it is invalid."""

    @property
    def hint(self) -> str | None:
        """The first hint among the errors, if any."""
        return next((error.hint for error in self.errors if error.hint), None)

    @property
    def limit_range_error(self) -> FieldProblem | None:
        """The first error that a LimitRange causes, if any."""
        return next((error for error in self.errors if error.limit_range), None)

    @property
    def settings(self) -> tuple[Setting, ...]:
        """The fields behind the errors."""
        return tuple(
            setting
            for error in self.errors
            for setting in error.settings or ([Setting(path=pointer(*field_tokens(error.path)))] if error.path else ())
        )

    @property
    def explained(self) -> str:
        """The API server's message, followed by the settings behind it."""
        return "; ".join(dict.fromkeys([str(self), *(error.origin for error in self.errors if error.origin)]))

    def __str__(self) -> str:
        error_texts = [str(error) for error in self.errors]
        return error_texts[0] if len(error_texts) == 1 else f"[{', '.join(error_texts)}]"
