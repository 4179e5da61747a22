"""The modules of kinds. A kind is a function that adds its change to a `Case` and returns the `Fault`, if any.

A module lists its kinds in `KINDS`. It may define `combine(case, kind)` to inject several faults at once.
"""

from importlib import import_module

from tests.accuracy.faults.case import Case, Fault

MODULES = [
    "basic",
    "further",
    "further_2",
    "further_3",
]
"""The choices of `--kinds`. The first is the default."""


def inject(case: Case, module_name: str, seed: int) -> tuple[str, list[Fault]]:
    """Add the change of a seed to `case`. Return the name of its kind, and its faults."""
    module = import_module(f"{__name__}.{module_name}")
    main_kind = module.KINDS[seed % len(module.KINDS)]
    faults = []
    for kind, namespace in getattr(module, "combine", _alone)(case, main_kind):
        case.namespace = namespace
        if fault := kind(case):
            fault.kind = _name(kind)
            faults.append(fault)
    return _name(main_kind), faults


def _alone(case, kind):
    return [(kind, case.rng.choice(["shop", "payments"]))]


def _name(kind):
    return kind.__name__.replace("_", "-")
