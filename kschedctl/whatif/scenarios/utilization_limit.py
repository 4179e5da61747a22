"""The limit for a pool's requests, as one value or as a range."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from fractions import Fraction
from typing import Final

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs

_PERCENTAGE: Final = "([1-9]?[0-9]([.][0-9]{1,6})?|100)%"
LIMIT_PATTERN: Final = f"^{_PERCENTAGE}([.][.]{_PERCENTAGE})?$"
_CHANGES_PER_RANGE: Final = 10


class UtilizationLimit(Struct, frozen=True):
    """Percentages of what a pool can allocate.

    Attributes:
        target: Up to this share, any change passes.
        ceiling: Up to this share, a small change passes in a comparison.
        allowance: What a small change may add.
    """

    target: float
    ceiling: float
    allowance: Fraction

    @classmethod
    def of(cls, resource: str, value: float | Sequence[float]) -> UtilizationLimit:
        """Take one percentage, or a target and a ceiling.

        Raises:
            UsageError: One is no percentage, or they are in the wrong order.
        """
        target, ceiling = (value[0], value[-1]) if isinstance(value, Sequence) else (value, value)
        for percent in (target, ceiling):
            if not 0 <= percent <= 100:
                raise UsageError(f"the limit for {resource} must be a percentage from 0 to 100, got {percent}")
        if ceiling < target:
            raise UsageError(
                f"the range for {resource} must start with the lower value, got {target:g}%..{ceiling:g}%",
                hint=f"Write {ceiling:g}%..{target:g}%.",
            )
        return cls(target, ceiling, (_exact(ceiling) - _exact(target)) / _CHANGES_PER_RANGE)

    @classmethod
    def parse(cls, resource: str, text: str) -> UtilizationLimit:
        """Read a text that matches `LIMIT_PATTERN`, and raise as `of` does."""
        return cls.of(resource, [float(part.removesuffix("%")) for part in text.strip().split("..")])

    @property
    def is_range(self) -> bool:
        """Whether a change may go above the target."""
        return self.ceiling > self.target

    def allowed_amount(self, allocatable: int) -> int:
        """Return what a small change may add to a pool."""
        return self.allowance * allocatable // 100

    def allows(self, requested: int, added: int, allocatable: int) -> bool:
        """Return whether a change is small, and leaves the pool under the ceiling."""
        is_small = self.is_range and added <= self.allowed_amount(allocatable)
        return is_small and self.is_within_ceiling(requested + added, allocatable)

    def is_within_ceiling(self, requested: int, allocatable: int) -> bool:
        """Return whether the ceiling alone would pass a pool."""
        return 100 * requested <= _exact(self.ceiling) * allocatable


def limits_of(values: Mapping[str, float | Sequence[float] | UtilizationLimit]) -> dict[str, UtilizationLimit]:
    """Take the limits of a Python caller, and raise as `UtilizationLimit.of` does."""
    return {
        resource: value if isinstance(value, UtilizationLimit) else UtilizationLimit.of(resource, value)
        for resource, value in values.items()
    }


def strictest(limits: Iterable[tuple[str, UtilizationLimit]]) -> dict[str, UtilizationLimit]:
    """Return one limit for each resource, which passes nothing that one of its limits would fail."""
    return {resource: _joined(own) for resource, own in group_pairs(limits).items()}


def _joined(limits: Sequence[UtilizationLimit]) -> UtilizationLimit:
    ceiling = min(limit.ceiling for limit in limits)
    # A limit whose target is never passed has no say in the allowance.
    allowance = min((limit.allowance for limit in limits if limit.target < ceiling), default=Fraction(0))
    return UtilizationLimit(min(limit.target for limit in limits), ceiling, allowance)


def _exact(percent: float) -> Fraction:
    return Fraction(str(percent))
