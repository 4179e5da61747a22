"""An import hook that serves the old paths in `MOVED`, with a DeprecationWarning for each old name used.

A module that no longer exists becomes an empty stand-in. Both stand-ins and modules that only lost some names get a
module `__getattr__`, so a successor is imported only when an old name is used.

A path under one of the `MOVED_PACKAGES` is an alias: it gives the same module object as the new path.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator, Sequence
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any, Final, cast

from kschedctl._compat.moved import MOVED, MOVED_PACKAGES
from kschedctl._compat.patches import patch_module
from kschedctl._compat.signatures import OLD_CALLS, OLD_MEMBERS, OLD_SUBCLASSES

_ROOT: Final = "kschedctl"
_SHADOWED: Final = ("explain", "preempt")
"""Former modules whose names now belong to functions of the root package."""


def _parents(module: str) -> Iterator[str]:
    while module := module.rpartition(".")[0]:
        yield module


_MODULES: Final = {old.partition(":")[0] for old in (*MOVED, *OLD_MEMBERS, *OLD_CALLS, *OLD_SUBCLASSES)}
_PACKAGES: Final = {parent for module in _MODULES for parent in _parents(module)}


def install() -> None:
    """Install the hook. It comes first, to see modules that still exist, and ignores other packages."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())


def locate(module: str, name: str) -> tuple[ModuleType, str] | None:
    """Follow an old name through all its moves; return its current module and name, or None if it is gone."""
    visited = set()
    while (path := f"{module}:{name}") not in visited:
        visited.add(path)
        if path in MOVED:
            module, _, new_name = MOVED[path].partition(":")
            name = new_name or name
        elif name in vars(loaded := import_module(f"{_ROOT}.{module}")):
            return loaded, name
        else:
            module = MOVED.get(module, module)
    return None


def add_module_members(name: str, function: object) -> None:
    """Let a function that took over a module's name stand in for it, as in `kschedctl.explain.explain_pod`."""
    if name in _SHADOWED:
        for member, value in vars(import_module(f"{_ROOT}.{MOVED[name]}")).items():
            if member.startswith(name):
                setattr(function, member, value)


def _public_names(module: str) -> list[str]:
    names = {old.partition(":")[2] for old in MOVED if old.startswith(f"{module}:")}
    if successor := MOVED.get(module):
        names.update(vars(import_module(f"{_ROOT}.{successor}")), _public_names(successor))
    return sorted(name for name in names if not name.startswith("_"))


def _old_attribute(module: ModuleType, name: str) -> Any:
    old = module.__name__.removeprefix(f"{_ROOT}.")
    has_become_folder = MOVED.get(old, "").startswith(f"{old}.")
    if name == "__all__" and (has_become_folder or not vars(module).get("__file__")):
        return _public_names(old)
    # `from package import submodule` asks for the attribute before it imports the submodule.
    is_forwarded = not name.startswith("_") and not PathFinder.find_spec(name, vars(module).get("__path__", []))
    location = locate(old, name) if is_forwarded else None
    if location is None:
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
    warnings.warn(
        f"{_released_path(old)}.{name} is deprecated{_replacement(*location)}", DeprecationWarning, stacklevel=2
    )
    return getattr(*location)


def _released_path(module: str) -> str:
    for old, new in MOVED_PACKAGES.items():
        if f"{module}.".startswith(f"{new}."):
            return f"{_ROOT}.{old}{module.removeprefix(new)}"
    return f"{_ROOT}.{module}"


def _replacement(module: ModuleType, name: str) -> str:
    root = sys.modules[_ROOT]
    is_adapter = module.__package__ == __package__
    if name in root.__all__ and (is_adapter or getattr(root, name) is getattr(module, name)):
        return f"; use {_ROOT}.{name}"
    return "" if is_adapter else f"; use {module.__name__}.{name}"


class _Finder:
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        root, _, module = fullname.partition(".")
        if root != _ROOT:
            return None
        package, dot, rest = module.partition(".")
        if package in MOVED_PACKAGES:
            return _alias_spec(fullname, f"{_ROOT}.{MOVED_PACKAGES[package]}{dot}{rest}")
        if module not in _MODULES and module not in _PACKAGES:
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec is None or spec.loader is None:  # No loader: a leftover directory, such as one with a __pycache__.
            return ModuleSpec(fullname, cast(Any, _StandInLoader()), is_package=module in _PACKAGES)
        if module in _MODULES:
            spec.loader = cast(Any, _ForwardingLoader(spec.loader))
        return spec


def _alias_spec(old: str, new: str) -> ModuleSpec | None:
    from importlib.util import find_spec  # only old paths pay for this import

    spec = find_spec(new)
    if spec is None:
        return None
    is_package = spec.submodule_search_locations is not None
    return ModuleSpec(old, cast(Any, _AliasLoader(new)), origin=spec.origin, is_package=is_package)


class _AliasLoader:
    """Loads a module of a moved package. The import system returns what a loader leaves in `sys.modules`."""

    def __init__(self, new_name: str) -> None:
        self._new_name = new_name

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._new_name)
        # Loading a submodule again would bind it in its package, over a function of the same name.
        for name, loaded in sys.modules.copy().items():
            if name.startswith(f"{self._new_name}."):
                sys.modules.setdefault(module.__name__ + name.removeprefix(self._new_name), loaded)


class _StandInLoader:
    """Loads a module that no longer exists."""

    def create_module(self, spec: ModuleSpec) -> None:
        if spec.name.removeprefix(f"{_ROOT}.") in _SHADOWED:
            sys.modules[_ROOT].__class__ = _RootPackage

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = partial(_old_attribute, module)


class _ForwardingLoader:
    """Loads an existing module with its own loader, then adds the names that moved out of it."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        module.__spec__.loader = module.__loader__ = self._loader
        self._loader.exec_module(module)
        vars(module).setdefault("__getattr__", partial(_old_attribute, module))
        patch_module(module)


class _RootPackage(ModuleType):
    """Keeps `import kschedctl.explain` from binding the stand-in over the function `kschedctl.explain`."""

    def __setattr__(self, name: str, value: object) -> None:
        if not (name in _SHADOWED and isinstance(value, ModuleType)):
            super().__setattr__(name, value)

    def __reduce__(self) -> tuple[Any, ...]:
        return import_module, (_ROOT,)  # cloudpickle knows plain modules only
