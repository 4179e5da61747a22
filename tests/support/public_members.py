"""List the public members of the classes that the Python API exports or returns.

After a release, run `python -m tests.support.public_members` to add its members to the record.
"""

import ast
import importlib
import inspect
import json
import sys
import textwrap
import typing
from functools import cache
from pathlib import Path

RECORD = Path(__file__).parents[1] / "compat/releases/members.json"
MODULES = ("kschedctl", "kschedctl.plugin_api", "kschedctl.testing")


def _is_ours(value):
    return (getattr(value, "__module__", None) or "").startswith("kschedctl")


@cache
def _imported_names(module_name):
    """Map names to their origin. Annotations also use those that only a type checker imports."""
    statements = ast.walk(ast.parse(inspect.getsource(sys.modules[module_name])))
    return {
        alias.asname or alias.name: (statement.module, alias.name)
        for statement in statements
        if isinstance(statement, ast.ImportFrom) and (statement.module or "").startswith("kschedctl")
        for alias in statement.names
    }


def _look_up(name, module_name):
    if name not in vars(sys.modules[module_name]):
        module_name, name = _imported_names(module_name).get(name, (module_name, name))
    return vars(importlib.import_module(module_name)).get(name)


def _classes_in(annotation):
    if arguments := typing.get_args(annotation):
        return [cls for argument in arguments for cls in _classes_in(argument)]
    return [annotation] if isinstance(annotation, type) and _is_ours(annotation) else []


def _annotated_classes(annotation, module_name):
    if not isinstance(annotation, str):
        return _classes_in(annotation)
    names = (node.id for node in ast.walk(ast.parse(annotation)) if isinstance(node, ast.Name))
    return [cls for name in names for cls in _classes_in(_look_up(name, module_name))]


def _returned_classes(function):
    for wrapped in ("fget", "func", "__func__"):  # property, cached_property and classmethod
        function = getattr(function, wrapped, function)
    if not (inspect.isfunction(function) and _is_ours(function)):
        return []
    return _annotated_classes(function.__annotations__.get("return"), function.__module__)


def _instance_attributes(cls):
    initializer = inspect.unwrap(vars(cls).get("__init__"))
    if not (inspect.isfunction(initializer) and initializer.__code__.co_filename.endswith(".py")):
        return []
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(initializer))))
    targets = (node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
    return [target.attr for target in targets if ast.unparse(target.value) == "self"]


def members_of(cls):
    """Map each public member of a class to the classes that it holds or returns."""
    members = {}
    for base in filter(_is_ours, reversed(cls.__mro__)):
        members |= {name: [] for name in _instance_attributes(base)}
        members |= {name: _returned_classes(value) for name, value in vars(base).items()}
        for name, annotation in inspect.get_annotations(base).items():
            members[name] = _annotated_classes(annotation, base.__module__)
    return {name: classes for name, classes in members.items() if not name.startswith("_")}


def exported_values():
    modules = map(importlib.import_module, MODULES)
    errors = filter(inspect.isclass, vars(importlib.import_module("kschedctl.errors")).values())
    return [*errors, *(getattr(module, name) for module in modules for name in module.__all__)]


def public_classes(exports):
    """Return the exported and returned classes, those of their members, and all parts of reports."""
    direct = {cls for value in exports for cls in (*_classes_in(value), *_returned_classes(value))}
    classes = set(direct)
    queue = list(direct)
    while queue:
        parts = {part for parts in members_of(queue.pop()).values() for part in parts} - classes
        classes |= parts
        queue += (part for part in parts if any(base.__name__ == "ReportObject" for base in part.__mro__))
    return classes


def add_to_record(members_by_class):
    record = json.loads(RECORD.read_text())
    for cls, members in members_by_class:
        path = f"{cls.__module__}:{cls.__qualname__}"
        record[path] = " ".join(sorted({*record.get(path, "").split(), *members}))
    RECORD.write_text(json.dumps(record, indent=0, sort_keys=True) + "\n")


if __name__ == "__main__":
    add_to_record((cls, members_of(cls)) for cls in public_classes(exported_values()))
