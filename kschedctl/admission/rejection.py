"""Rejection by the API server, represented as a result rather than an exception."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.admission.refused_fields import field_tokens
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.report_object import Setting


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

    def __str__(self) -> str:
        return f"{self.path}: {self.message}" if self.path else self.message


class AdmissionRejection(Struct, frozen=True):
    """All the reasons why the API server would reject a new pod."""

    errors: tuple[FieldProblem, ...]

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
            each
            for error in self.errors
            for each in error.settings or ([Setting(path=pointer(*field_tokens(error.path)))] if error.path else ())
        )

    @property
    def explained(self) -> str:
        """The API server's message, followed by the settings behind it."""
        return "; ".join(dict.fromkeys([str(self), *(error.origin for error in self.errors if error.origin)]))

    def __str__(self) -> str:
        error_texts = [str(error) for error in self.errors]
        return error_texts[0] if len(error_texts) == 1 else f"[{', '.join(error_texts)}]"
