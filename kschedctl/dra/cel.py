"""Device selectors: compiled once, evaluated once per distinct device."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, TypeVar

from kschedctl.dra import semver
from kschedctl.dra.cel_budget import BUDGET, EXCEEDED, may_grow_beyond_memory
from kschedctl.dra.cel_derived import as_attribute, derived_type_problem
from kschedctl.dra.cel_loops import with_counted_loops
from kschedctl.dra.cel_operators import with_checked_operators
from kschedctl.dra.cel_text import (
    LOOKUP,
    Read,
    Rewritten,
    compile_problem,
    missing_key,
    rewrite,
    runtime_problem,
    without_presence_tests,
)
from kschedctl.dra.devices import DeviceFacts
from kschedctl.dra.problem import CelProblem
from kschedctl.errors import UnsupportedError
from kschedctl.objects.resource import DeviceAttribute

_Answer = TypeVar("_Answer")
_LONGEST_SHOWN = 200


class _Program:
    """An expression with a plain and a version-checked form, each compiled on first use.

    Compilation failures raise UnsupportedError.
    """

    def __init__(self, environment: Any, rewritten: Rewritten) -> None:
        self._environment = environment
        self.rewritten = rewritten

    @cached_property
    def _plain(self) -> Any:
        return self._compiled(self.rewritten.text)

    @cached_property
    def _checked(self) -> Any:
        """The form whose operators reject invalid uses of semantic versions."""
        return self._compiled(with_checked_operators(self.rewritten.text))

    def _compiled(self, text: str) -> Any:
        try:
            return self._environment.compile(with_counted_loops(text))
        except RuntimeError as error:
            raise UnsupportedError(f"cannot evaluate device selector {text}") from error

    def on(self, device: DeviceFacts) -> Any:
        """Return the form to use for a device. The slower checked form is used only if versions are involved."""
        reads = self.rewritten.reads
        values = device.attributes.values() if reads is None else _values(device, reads)
        with_versions = "semver" in self.rewritten.text or any(map(_has_version, values))
        return self._checked if with_versions else self._plain


class DeviceSelectors:
    """Evaluates CEL device selectors and caches the results.

    The CEL library is imported on first use. `lists` enables list-valued attributes.
    """

    def __init__(self, *, lists: bool = False) -> None:
        self._lists = lists
        self._environment: Any = None
        self._programs: dict[str, _Program | CelProblem] = {}
        self._answers: dict[tuple[str, DeviceFacts], bool | CelProblem] = {}
        self._alike: dict[Hashable, bool | CelProblem] = {}
        self._derived: dict[tuple[str, DeviceFacts], DeviceAttribute | CelProblem] = {}
        self._problems: dict[DeviceFacts, CelProblem | None] = {}

    def __reduce__(self) -> tuple[partial[DeviceSelectors], tuple[()]]:
        """Pickle only the settings. Compiled selectors and cached results are rebuilt on demand."""
        return partial(type(self), lists=self._lists), ()

    def matches(self, expression: str, device: DeviceFacts) -> bool | CelProblem:
        """Return whether a selector matches a device.

        Raises:
            UnsupportedError: The selector uses an unsupported CEL feature.
        """
        key = (expression, device)
        answer = self._answers.get(key)
        if answer is None:
            answer = self._answers[key] = self._evaluate(expression, device)
        return answer

    def derived(self, expression: str, device: DeviceFacts) -> DeviceAttribute | CelProblem:
        """Compute a derived attribute for a device.

        Raises:
            UnsupportedError: The expression uses an unsupported CEL feature.
        """
        key = (expression, device)
        known = self._derived.get(key)
        if known is None:
            known = self._derived[key] = self._derive(expression, device)
        return known

    def _derive(self, expression: str, device: DeviceFacts) -> DeviceAttribute | CelProblem:
        key = f"derived {expression}"
        program = self._programs.get(key)
        if program is None:
            program = self._programs[key] = self._compile(expression, derived_type_problem)
        if isinstance(program, CelProblem):
            return program
        problem = _conversion_problem(device, lists=self._lists)
        return _answer(program, device, as_attribute) if problem is None else problem

    def _evaluate(self, expression: str, device: DeviceFacts) -> bool | CelProblem:
        program = self._programs.get(expression)
        if program is None:
            program = self._programs[expression] = self._compile(expression, _selector_type_problem)
        if isinstance(program, CelProblem):
            return program
        if device not in self._problems:
            self._problems[device] = _conversion_problem(device, lists=self._lists)
        problem = self._problems[device]
        if problem is not None:
            return problem
        if program.rewritten.reads is None:
            return _answer(program, device, _as_bool)
        key = (expression, *_values(device, program.rewritten.reads))
        if key not in self._alike:
            self._alike[key] = _answer(program, device, _as_bool)
        return self._alike[key]

    def _compile(self, expression: str, type_problem: Callable[[str], str]) -> _Program | CelProblem:
        """Check the original expression first, so that error positions match it, and then rewrite it."""
        if self._environment is None:
            self._environment = _new_environment()
        expression = without_presence_tests(expression)
        if may_grow_beyond_memory(expression):
            raise too_costly(expression)
        try:
            checked = self._environment.compile(expression)
        except RuntimeError as error:
            if "recursion" in str(error):  # the library's depth limit is 32, kube-scheduler's is 250
                raise UnsupportedError(
                    f"a device selector is nested too deeply to be evaluated: {_shown(expression)}",
                    hint="reduce the nesting, or combine conditions with && and ||",
                ) from error
            return CelProblem("compile", compile_problem(str(error)))
        problem = type_problem(checked.return_type().name().lower())
        if problem:
            return CelProblem("compile", problem)
        return _Program(self._environment, rewrite(expression))


def _selector_type_problem(kind: str) -> str:
    return "" if kind in ("bool", "dyn") else f"must evaluate to bool or the unknown type, not {kind}"


def _answer(
    program: _Program, device: DeviceFacts, read: Callable[[Any], _Answer | CelProblem]
) -> _Answer | CelProblem:
    """Evaluate an expression for a device and convert the result with `read`."""
    data, expression = _device_data(device), program.on(device)
    domains = [*program.rewritten.strings, device.driver]
    while True:
        result = _run(program, expression, data | _all_domains(data, domains))
        answer = result if isinstance(result, CelProblem) else read(result)
        missing = missing_key(answer.text) if isinstance(answer, CelProblem) else None
        if missing is None:
            return answer
        if program.rewritten.aliased:
            raise UnsupportedError(
                f"cannot determine which domains a device selector looks up: {program.rewritten.text}",
                hint="index device.attributes or device.capacity directly, not through a variable",
            )
        if missing in domains:
            return answer
        domains.append(missing)  # may be a computed domain; adding any other key is harmless


def _values(device: DeviceFacts, reads: Iterable[Read]) -> Iterator[Hashable]:
    """Yield every device value that an expression with these `reads` can see."""
    yield device.driver
    yield device.allow_multiple_allocations
    for kind, domain, name in reads:
        found: Mapping[str, Any] = device.attributes if kind == "attributes" else device.capacity
        yield found.get(f"{domain}/{name}")
        yield found.get(name) if domain == device.driver else None


def _has_version(value: Hashable) -> bool:
    if not isinstance(value, DeviceAttribute):
        return False
    return value.version_value is not None or value.version_values is not None


def _run(program: _Program, expression: Any, data: dict[str, Any]) -> Any:
    BUDGET.begin()
    failure: Exception | None = None
    result: Any = None
    try:
        result = expression.eval(data=data)
    except RuntimeError as error:  # more than 10,000 iterations
        failure = error
    try:
        BUDGET.end()
    except MemoryError as error:  # values too large, or too much work
        failure = error
    if BUDGET.is_exceeded:  # cel-go cancels the evaluation, so `|| true` cannot absorb this error
        return CelProblem("runtime", EXCEEDED)
    if failure is not None:
        raise too_costly(program.rewritten.text) from failure
    return result


def too_costly(expression: str) -> UnsupportedError:
    """Return the error for an expression that is too costly here, though kube-scheduler may evaluate it."""
    return UnsupportedError(
        f"a device selector is too costly to be evaluated: {_shown(expression)}",
        hint="write the selector without long or nested iterations and repeated replacements",
    )


def _shown(expression: str) -> str:
    return expression if len(expression) <= _LONGEST_SHOWN else f"{expression[:_LONGEST_SHOWN]}…"


def attribute_text(device: DeviceFacts, expression: str) -> str:
    """Format the device's values for the attributes and capacities that an expression mentions."""
    values: dict[str, object] = {name: _plain(value) for name, value in device.attributes.items()}
    values |= {name: str(quantity) for name, quantity in device.capacity.items()}
    named = {name: value for name, value in values.items() if name.rpartition("/")[2] in expression}
    if "device.driver" in expression or not named:
        named["driver"] = device.driver
    return ", ".join(f"{name}={value}" for name, value in named.items())


def _new_environment() -> Any:
    try:
        from cel_expr_python import cel
        from cel_expr_python.ext import ext_bindings, ext_optional, ext_strings
    except ImportError as error:
        raise UnsupportedError(
            "device selectors require the CEL library, which is not installed",
            hint="pip install cel-expr-python",
        ) from error
    from kschedctl.dra.cel_library import declarations

    kinds = cel.Type
    attributes = kinds.Map(kinds.STRING, kinds.Map(kinds.STRING, kinds.DYN))
    capacity = kinds.Map(kinds.STRING, kinds.Map(kinds.STRING, kinds.Map(kinds.INT, kinds.STRING)))
    return cel.NewEnv(
        variables={
            "device.driver": kinds.STRING,
            "device.allowMultipleAllocations": kinds.BOOL,
            "device.attributes": attributes,
            "device.capacity": capacity,
            LOOKUP["attributes"]: attributes,
            LOOKUP["capacity"]: capacity,
        },
        extensions=[ext_strings.ExtStrings(2), ext_bindings.ExtBindings(), ext_optional.ExtOptional()],
        functions=declarations(),
    )


def _conversion_problem(device: DeviceFacts, *, lists: bool) -> CelProblem | None:
    """Return the error for a device's first invalid attribute, which makes every selector fail."""
    for name, attribute in device.attributes.items():
        try:
            value = _attribute_value(attribute, lists=lists)
        except semver.SemverError as error:
            return CelProblem("runtime", f"attribute {name}: parse semantic version: {error}")
        if value is None:
            return CelProblem("runtime", f"attribute {name}: unsupported attribute value")
    return None


def _device_data(device: DeviceFacts) -> dict[str, Any]:
    attributes: dict[str, dict[str, Any]] = {}
    for name, attribute in device.attributes.items():
        domain, short = _qualified(name, device.driver)
        attributes.setdefault(domain, {})[short] = _attribute_value(attribute, lists=True)
    capacity: dict[str, dict[str, Any]] = {}
    for name, quantity in device.capacity.items():
        domain, short = _qualified(name, device.driver)
        capacity.setdefault(domain, {})[short] = {0: str(quantity.nano)}
    return {
        "device.driver": device.driver,
        "device.allowMultipleAllocations": device.allow_multiple_allocations,
        "device.attributes": attributes,
        "device.capacity": capacity,
    }


def _all_domains(data: dict[str, Any], asked: Sequence[str]) -> dict[str, Any]:
    empty: dict[str, dict[str, Any]] = {domain: {} for domain in asked}
    return {variable: empty | data[f"device.{name}"] for name, variable in LOOKUP.items()}


def _qualified(name: str, driver: str) -> tuple[str, str]:
    domain, slash, short = name.partition("/")
    return (domain, short) if slash else (driver, name)


def _attribute_value(attribute: DeviceAttribute, *, lists: bool) -> Any:
    if lists:
        values = (attribute.int_values, attribute.bool_values, attribute.string_values)
        found = next((list(value) for value in values if value is not None), None)
        if found is not None:
            return found
        if attribute.version_values is not None:
            return [_version(text) for text in attribute.version_values]
    if attribute.version_value is not None:
        return _version(attribute.version_value)
    return next(
        (v for v in (attribute.int_value, attribute.bool_value, attribute.string_value) if v is not None),
        None,
    )


def _version(text: str) -> bytes:
    return str(semver.parse(text)).encode()


def _plain(attribute: DeviceAttribute) -> object:
    values = (attribute.int_value, attribute.bool_value, attribute.string_value, attribute.version_value)
    return next((v for v in values if v is not None), None)


def _as_bool(result: Any) -> bool | CelProblem:
    value = result.value()
    if isinstance(value, bool):
        return value
    kind = result.type().name().lower()
    if kind == "error":
        return CelProblem("runtime", runtime_problem(str(value)))
    conversion = f"unsupported type conversion from '{kind}' to bool"
    if stands_for := _stands_for(value):
        kind, conversion = f"kubernetes.{stands_for}", f"type conversion error from '{stands_for}' to 'bool'"
    text = f"CEL result of type {kind} could not be converted to bool: {conversion}"
    return CelProblem("runtime", text)


def _stands_for(value: Any) -> str | None:
    """Return the Kubernetes type that a result encodes, or None for a native CEL value."""
    if isinstance(value, bytes | bytearray):
        return "Semver"
    if isinstance(value, dict) and list(value) == [0]:
        return "Quantity"
    return None
