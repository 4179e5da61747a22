"""CEL compile and runtime errors, as values."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct


class CelProblem(Struct, frozen=True):
    """Why a CEL expression could not be evaluated."""

    kind: Literal["compile", "runtime"]
    message: str
