"""Add released members and signatures to a module that has just loaded. Adapters are imported on first use."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from functools import wraps
from importlib import import_module
from operator import attrgetter
from types import ModuleType
from typing import Any

from kschedctl._compat.signatures import (
    OLD_CALLS,
    OLD_FIELDS,
    OLD_MEMBERS,
    OLD_SUBCLASSES,
    RENAMED_SWITCHES,
    IsOldCall,
)


def patch_module(module: ModuleType) -> None:
    """Apply the module's entries in `OLD_MEMBERS`, `OLD_CALLS`, `OLD_FIELDS` and `OLD_SUBCLASSES`."""
    key = module.__name__.partition(".")[2]
    for old, new in OLD_MEMBERS.get(key, {}).items():
        setattr(*_owner_and_name(module, old), _OldMember(f"{module.__name__}.{old}", new))
    for name, defaults in OLD_FIELDS.get(key, {}).items():
        _add_old_fields(module, getattr(module, name), defaults)
    for path, (is_old, target) in OLD_CALLS.get(key, {}).items():
        owner, name = _owner_and_name(module, path)
        current = vars(owner)[name]
        if isinstance(current, type):
            setattr(owner, name, _accepting_old_fields(current, is_old, target))
            continue
        wrapper = _accepting_old_calls(getattr(current, "__func__", current), is_old, target)
        setattr(owner, name, classmethod(wrapper) if isinstance(current, classmethod) else wrapper)
    for name, target in OLD_SUBCLASSES.get(key, {}).items():
        _adapt_old_subclasses(getattr(module, name), target)


def _add_old_fields(module: ModuleType, base: type, defaults: Mapping[str, object]) -> None:
    """Replace a struct with a subclass that has more fields, since a struct cannot gain fields once defined.

    The module's own subclasses of the struct are replaced too, so that they inherit from the new base.
    """
    from msgspec import defstruct  # Importing kschedctl alone must not load msgspec.

    def replace_struct(struct: type, bases: tuple[type, ...], fields: list[Any]) -> None:
        namespace = {"__module__": module.__name__, "__doc__": struct.__doc__}
        replacement = defstruct(struct.__name__, fields, bases=bases, namespace=namespace, kw_only=True)
        setattr(module, struct.__name__, replacement)

    own_subclasses: list[type] = base.__subclasses__()
    replace_struct(base, (base,), [(name, type(value), value) for name, value in defaults.items()])
    new_base = getattr(module, base.__name__)
    for name in RENAMED_SWITCHES.keys() & defaults:
        _read_with_current_field(new_base, name, RENAMED_SWITCHES[name])
    for subclass in own_subclasses:
        replace_struct(subclass, (subclass, new_base), [])


def _read_with_current_field(struct: type, old_name: str, current_name: str) -> None:
    """Make an old bool field read as true if the current one is, because kschedctl sets only the current one."""
    old_field = vars(struct)[old_name]
    setattr(struct, old_name, property(lambda self: old_field.__get__(self) or getattr(self, current_name)))


def _adapt_old_subclasses(base: Any, target: str) -> None:
    """Pass each future subclass from outside kschedctl to an adapter."""

    def on_subclass(subclass: type) -> None:
        if not subclass.__module__.startswith("kschedctl."):
            _adapter(target)(subclass)

    base.__init_subclass__ = classmethod(on_subclass)


def _owner_and_name(module: ModuleType, path: str) -> tuple[object, str]:
    owner, _, name = path.rpartition(".")
    return getattr(module, owner) if owner else module, name


def _adapter(target: str) -> Any:
    module, _, name = target.partition(":")
    return getattr(import_module(f"{__package__}.{module}"), name)


def _accepting_old_calls(function: Callable[..., Any], is_old: IsOldCall, target: str) -> Callable[..., Any]:
    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        if not is_old(args, kwargs):
            return function(*args, **kwargs)
        _warn_of_arguments(function)
        old, is_renamed, new = target.partition("=")
        if is_renamed:
            return function(*args, **{new: kwargs.pop(old)}, **kwargs)
        return _adapter(target)(*args, **kwargs)

    return call


def _accepting_old_fields(struct: type, is_old: IsOldCall, target: str) -> type:
    """Return a subclass to take a struct's place. A struct ignores `__init__`, so only a metaclass sees its calls."""
    base: Any = type(struct)

    def call(cls: type, *args: Any, **kwargs: Any) -> Any:
        if not is_old(args, kwargs):
            return base.__call__(cls, *args, **kwargs)
        _warn_of_arguments(cls)
        return _adapter(target)(*args, **kwargs)

    meta = type(base.__name__, (base,), {"__call__": call})
    subclass: type = meta(struct.__name__, (struct,), {"__module__": struct.__module__, "__doc__": struct.__doc__})
    return subclass


def _warn_of_arguments(function: Callable[..., Any]) -> None:
    name = f"{function.__module__}.{function.__qualname__}"
    warnings.warn(f"{name} with these arguments is deprecated", DeprecationWarning, stacklevel=3)


class _OldMember:
    """Deprecated member of an earlier release."""

    def __init__(self, old: str, new: str) -> None:
        self._old = old
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        is_adapter = ":" in self._new
        if instance is not None:  # help() and other introspection must not warn
            hint = "" if is_adapter or self._new.startswith("_") else f"; use {self._new}"
            warnings.warn(f"{self._old} is deprecated{hint}", DeprecationWarning, stacklevel=2)
        if is_adapter:
            member = _adapter(self._new)
            return member.__get__(instance, owner) if hasattr(member, "__get__") else member
        return getattr(owner, self._new, self) if instance is None else attrgetter(self._new)(instance)
