"""Device selectors: compiled once, evaluated once per distinct device."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, TypeVar

from kschedctl.cel import semver
from kschedctl.cel.budget import BUDGET, COST_LIMIT_EXCEEDED, may_grow_beyond_memory
from kschedctl.cel.loops import with_counted_loops
from kschedctl.cel.operators import with_checked_operators, with_dynamic_ordering
from kschedctl.control_plane.scheduler.dra.cel_derived import as_attribute, derived_type_problem
from kschedctl.control_plane.scheduler.dra.cel_literals import mixed_literal_problem
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.cel_text import (
    DOMAIN_LOOKUP_VARIABLES,
    AttributeReference,
    RewrittenExpression,
    compile_problem,
    missing_key,
    only_orders_mixed_numbers,
    rewrite,
    runtime_problem,
    without_presence_tests,
)
from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.errors import UnsupportedError
from kschedctl.objects.dra import DeviceAttribute

_Result = TypeVar("_Result")
_MAX_SHOWN_LENGTH = 200


class _Program:
    """An expression with a plain and a version-checked form, each compiled on first use.

    Compilation failures raise UnsupportedError.
    """

    def __init__(self, environment: Any, rewritten_expression: RewrittenExpression) -> None:
        self._environment = environment
        self.rewritten = rewritten_expression

    @cached_property
    def _plain_program(self) -> Any:
        return self._compile(self.rewritten.text)

    @cached_property
    def _checked_program(self) -> Any:
        """The form whose operators reject invalid uses of semantic versions."""
        return self._compile(with_checked_operators(self.rewritten.text))

    def _compile(self, expression_text: str) -> Any:
        try:
            return self._environment.compile(with_counted_loops(expression_text))
        except RuntimeError as error:
            raise UnsupportedError(f"cannot evaluate device selector {expression_text}") from error

    def for_device(self, device: DeviceSelectorInput) -> Any:
        """Return the form to use for a device. The slower checked form is used only if versions are involved."""
        references = self.rewritten.references
        values = device.attributes.values() if references is None else _referenced_values(device, references)
        with_versions = "semver" in self.rewritten.text or any(map(_has_version, values))
        return self._checked_program if with_versions else self._plain_program


class DeviceSelectors:
    """Evaluates CEL device selectors and caches the results.

    The CEL library is imported on first use. `lists` enables list-valued attributes.
    """

    def __init__(self, *, lists: bool = False) -> None:
        self._list_attributes = lists
        self._environment: Any = None
        self._programs: dict[str, _Program | CelProblem] = {}
        self._results_by_device: dict[tuple[str, DeviceSelectorInput], bool | CelProblem] = {}
        self._results_by_values: dict[Hashable, bool | CelProblem] = {}
        self._derived_attributes: dict[tuple[str, DeviceSelectorInput], DeviceAttribute | CelProblem] = {}
        self._conversion_problems: dict[DeviceSelectorInput, CelProblem | None] = {}

    def __reduce__(self) -> tuple[partial[DeviceSelectors], tuple[()]]:
        """Pickle only the settings. Compiled selectors and cached results are rebuilt on demand."""
        return partial(type(self), lists=self._list_attributes), ()

    def matches(self, expression: str, device: DeviceSelectorInput) -> bool | CelProblem:
        """Return whether a selector matches a device.

        Raises:
            UnsupportedError: The selector uses an unsupported CEL feature.
        """
        cache_key = (expression, device)
        eval_result = self._results_by_device.get(cache_key)
        if eval_result is None:
            eval_result = self._results_by_device[cache_key] = self._evaluate(expression, device)
        return eval_result

    def compile_problem(self, expression: str) -> CelProblem | None:
        """Return why a selector does not compile.

        Raises:
            UnsupportedError: The selector uses an unsupported CEL feature.
        """
        program = self._compile(expression, _selector_type_problem)
        return program if isinstance(program, CelProblem) else None

    def derived_attribute(self, expression: str, device: DeviceSelectorInput) -> DeviceAttribute | CelProblem:
        """Compute a derived attribute for a device.

        Raises:
            UnsupportedError: The expression uses an unsupported CEL feature.
        """
        cache_key = (expression, device)
        attribute = self._derived_attributes.get(cache_key)
        if attribute is None:
            attribute = self._derived_attributes[cache_key] = self._derive(expression, device)
        return attribute

    def _derive(self, expression: str, device: DeviceSelectorInput) -> DeviceAttribute | CelProblem:
        cache_key = f"derived {expression}"
        program = self._programs.get(cache_key)
        if program is None:
            program = self._programs[cache_key] = self._compile(expression, derived_type_problem)
        if isinstance(program, CelProblem):
            return program
        problem = _conversion_problem(device, lists=self._list_attributes)
        return _evaluate_program(program, device, as_attribute) if problem is None else problem

    def _evaluate(self, expression: str, device: DeviceSelectorInput) -> bool | CelProblem:
        program = self._programs.get(expression)
        if program is None:
            program = self._programs[expression] = self._compile(expression, _selector_type_problem)
        if isinstance(program, CelProblem):
            return program
        if device not in self._conversion_problems:
            self._conversion_problems[device] = _conversion_problem(device, lists=self._list_attributes)
        problem = self._conversion_problems[device]
        if problem is not None:
            return problem
        if program.rewritten.references is None:
            return _evaluate_program(program, device, _as_bool)
        cache_key = (expression, *_referenced_values(device, program.rewritten.references))
        if cache_key not in self._results_by_values:
            self._results_by_values[cache_key] = _evaluate_program(program, device, _as_bool)
        return self._results_by_values[cache_key]

    def _compile(self, expression: str, type_problem: Callable[[str], str]) -> _Program | CelProblem:
        """Check the original expression first, so that error positions match it, and then rewrite it."""
        if self._environment is None:
            self._environment = _new_environment()
        expression = without_presence_tests(expression)
        if may_grow_beyond_memory(expression):
            raise too_costly_error(expression)
        try:
            checked_expression = self._environment.compile(expression)
        except RuntimeError as error:
            if "recursion" in str(error):  # the library's depth limit is 32, kube-scheduler's is 250
                raise UnsupportedError(
                    f"a device selector is nested too deeply to be evaluated: {_truncated(expression)}",
                    hint="reduce the nesting, or combine conditions with && and ||",
                ) from error
            if only_orders_mixed_numbers(str(error)):
                return self._compile(with_dynamic_ordering(expression), type_problem)
            return CelProblem("compile", compile_problem(str(error)))
        problem = type_problem(checked_expression.return_type().name().lower())
        if problem := problem or mixed_literal_problem(expression, self._environment):
            return CelProblem("compile", problem)
        return _Program(self._environment, rewrite(expression))


def _selector_type_problem(type_name: str) -> str:
    return "" if type_name in ("bool", "dyn") else f"must evaluate to bool or the unknown type, not {type_name}"


def _evaluate_program(
    program: _Program, device: DeviceSelectorInput, convert_result: Callable[[Any], _Result | CelProblem]
) -> _Result | CelProblem:
    """Evaluate an expression for a device and convert the result with `convert_result`."""
    variables = _device_variables(device)
    expression = program.for_device(device)
    domains = [*program.rewritten.candidate_domains, device.driver]
    while True:
        eval_result = _run_with_budget(program, expression, variables | _domain_lookup_variables(variables, domains))
        converted_result = eval_result if isinstance(eval_result, CelProblem) else convert_result(eval_result)
        absent_key = missing_key(converted_result.message) if isinstance(converted_result, CelProblem) else None
        if absent_key is None:
            return converted_result
        if program.rewritten.aliases_domain_map:
            raise UnsupportedError(
                f"cannot determine which domains a device selector looks up: {program.rewritten.text}",
                hint="index device.attributes or device.capacity directly, not through a variable",
            )
        if absent_key in domains:
            return converted_result
        domains.append(absent_key)  # may be a computed domain; adding any other key is harmless


def _referenced_values(
    device: DeviceSelectorInput, attribute_references: Iterable[AttributeReference]
) -> Iterator[Hashable]:
    """Yield every device value that an expression with these `attribute_references` can see."""
    yield device.driver
    yield device.allow_multiple_allocations
    for kind, domain, name in attribute_references:
        attribute_values: Mapping[str, Any] = device.attributes if kind == "attributes" else device.capacity
        yield attribute_values.get(f"{domain}/{name}")
        yield attribute_values.get(name) if domain == device.driver else None


def _has_version(value: Hashable) -> bool:
    if not isinstance(value, DeviceAttribute):
        return False
    return value.version_value is not None or value.version_values is not None


def _run_with_budget(program: _Program, expression: Any, cel_variables: dict[str, Any]) -> Any:
    BUDGET.reset()
    eval_error: Exception | None = None
    eval_result: Any = None
    try:
        eval_result = expression.eval(data=cel_variables)
    except RuntimeError as error:  # more than 10,000 iterations
        eval_error = error
    try:
        BUDGET.raise_if_interrupted()
    except MemoryError as error:  # values too large, or too much work
        eval_error = error
    if BUDGET.is_exceeded:  # cel-go cancels the evaluation, so `|| true` cannot absorb this error
        return CelProblem("runtime", COST_LIMIT_EXCEEDED)
    if eval_error is not None:
        raise too_costly_error(program.rewritten.text) from eval_error
    return eval_result


def too_costly_error(expression: str) -> UnsupportedError:
    """Return the error for an expression that is too costly here, though kube-scheduler may evaluate it."""
    return UnsupportedError(
        f"a device selector is too costly to be evaluated: {_truncated(expression)}",
        hint="write the selector without long or nested iterations and repeated replacements",
    )


def _truncated(expression: str) -> str:
    return expression if len(expression) <= _MAX_SHOWN_LENGTH else f"{expression[:_MAX_SHOWN_LENGTH]}…"


def format_referenced_attributes(device: DeviceSelectorInput, expression: str) -> str:
    """Format the device's values for the attributes and capacities that an expression mentions."""
    values: dict[str, object] = {name: _scalar_value(value) for name, value in device.attributes.items()}
    values |= {name: str(quantity) for name, quantity in device.capacity.items()}
    referenced_values = {name: value for name, value in values.items() if name.rpartition("/")[2] in expression}
    if "device.driver" in expression or not referenced_values:
        referenced_values["driver"] = device.driver
    return ", ".join(f"{name}={value}" for name, value in referenced_values.items())


def _new_environment() -> Any:
    try:
        from cel_expr_python import cel
        from cel_expr_python.ext import ext_bindings, ext_optional, ext_strings
    except ImportError as error:
        raise UnsupportedError(
            "device selectors require the CEL library, which is not installed", hint="pip install cel-expr-python"
        ) from error
    from kschedctl.cel.library import declarations

    string = cel.Type.STRING
    map_of = cel.Type.Map
    attributes = map_of(string, map_of(string, cel.Type.DYN))
    capacity = map_of(string, map_of(string, map_of(cel.Type.INT, string)))
    return cel.NewEnv(
        variables={
            "device.driver": string,
            "device.allowMultipleAllocations": cel.Type.BOOL,
            "device.attributes": attributes,
            "device.capacity": capacity,
            DOMAIN_LOOKUP_VARIABLES["attributes"]: attributes,
            DOMAIN_LOOKUP_VARIABLES["capacity"]: capacity,
        },
        extensions=[ext_strings.ExtStrings(2), ext_bindings.ExtBindings(), ext_optional.ExtOptional()],
        functions=declarations(),
    )


def _conversion_problem(device: DeviceSelectorInput, *, lists: bool) -> CelProblem | None:
    """Return the error for a device's first invalid attribute, which makes every selector fail."""
    for name, attribute in device.attributes.items():
        try:
            value = _attribute_value(attribute, lists=lists)
        except semver.SemverError as error:
            return CelProblem("runtime", f"attribute {name}: parse semantic version: {error}")
        if value is None:
            return CelProblem("runtime", f"attribute {name}: unsupported attribute value")
    return None


def _device_variables(device: DeviceSelectorInput) -> dict[str, Any]:
    attributes: dict[str, dict[str, Any]] = {}
    for name, attribute in device.attributes.items():
        domain, short_name = _split_qualified_name(name, device.driver)
        attributes.setdefault(domain, {})[short_name] = _attribute_value(attribute, lists=True)
    capacity: dict[str, dict[str, Any]] = {}
    for name, quantity in device.capacity.items():
        domain, short_name = _split_qualified_name(name, device.driver)
        capacity.setdefault(domain, {})[short_name] = {0: str(quantity.nano)}
    return {
        "device.driver": device.driver,
        "device.allowMultipleAllocations": device.allow_multiple_allocations,
        "device.attributes": attributes,
        "device.capacity": capacity,
    }


def _domain_lookup_variables(variables: dict[str, Any], domains: Sequence[str]) -> dict[str, Any]:
    empty_maps: dict[str, dict[str, Any]] = {domain: {} for domain in domains}
    return {variable: empty_maps | variables[f"device.{name}"] for name, variable in DOMAIN_LOOKUP_VARIABLES.items()}


def _split_qualified_name(name: str, driver: str) -> tuple[str, str]:
    domain, slash, short_name = name.partition("/")
    return (domain, short_name) if slash else (driver, name)


def _attribute_value(attribute: DeviceAttribute, *, lists: bool) -> Any:
    if lists:
        attribute_values = (attribute.int_values, attribute.bool_values, attribute.string_values)
        list_values = next((list(value) for value in attribute_values if value is not None), None)
        if list_values is not None:
            return list_values
        if attribute.version_values is not None:
            return [_encode_version(version_text) for version_text in attribute.version_values]
    if attribute.version_value is not None:
        return _encode_version(attribute.version_value)
    return _scalar_value(attribute)


def _encode_version(version_text: str) -> bytes:
    return str(semver.parse(version_text)).encode()


def _scalar_value(attribute: DeviceAttribute) -> object:
    attribute_values = (attribute.int_value, attribute.bool_value, attribute.string_value, attribute.version_value)
    return next((scalar_value for scalar_value in attribute_values if scalar_value is not None), None)


def _as_bool(eval_result: Any) -> bool | CelProblem:
    native_value = eval_result.value()
    if isinstance(native_value, bool):
        return native_value
    type_name = eval_result.type().name().lower()
    if type_name == "error":
        return CelProblem("runtime", runtime_problem(str(native_value)))
    conversion_error = f"unsupported type conversion from '{type_name}' to bool"
    if encoded_type := _encoded_type_name(native_value):
        type_name = f"kubernetes.{encoded_type}"
        conversion_error = f"type conversion error from '{encoded_type}' to 'bool'"
    error_text = f"CEL result of type {type_name} could not be converted to bool: {conversion_error}"
    return CelProblem("runtime", error_text)


def _encoded_type_name(value: Any) -> str | None:
    """Return the Kubernetes type that a result encodes, or None for a native CEL value."""
    if isinstance(value, bytes | bytearray):
        return "Semver"
    if isinstance(value, dict) and list(value) == [0]:
        return "Quantity"
    return None
