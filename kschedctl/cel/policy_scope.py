"""Evaluate the expressions of an admission policy on input that is only partly known.

The CEL library has no unknown values. A read of something unknown is therefore rewritten to fail, and CEL's own
logic decides whether that matters: `false && unknown` is false.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import cache, cached_property, lru_cache
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.cel.budget import BUDGET, PolicyBudget, may_grow_beyond_memory, value_size
from kschedctl.cel.loops import with_counted_loops
from kschedctl.cel.operators import closing_bracket_index, tokenize, with_dynamic_ordering
from kschedctl.errors import UnsupportedError

_STEP: Final = re.compile(r"""\.\??(\w+)\b(?!\()|\[\??["'](\w+)["']\]""")
_CERTAIN_ERRORS: Final = (
    (r'Key not found in map : "?(.*?)"?$', r"no such key: \1"),
    (r"Index error: index=(-?\d+)", r"index out of bounds: \1"),
    (r"No matching overloads found : _[<>]", "no such overload"),
)
"""The library's errors that cel-go raises too, with its wording. Any other may be a gap in the library."""
_CALL_SUFFIXES: Final = {"validate": "[?0]", "asApproximateFloat": ".k8s_dyn()"}
"""They make a result optional, or dynamic so that the library's type checker lets it be compared with an integer."""
_BEFORE_LISTS: Final = ("", "in", "(", ",", "=", "&", "|", "!", "?", ":", "+")
_MAX_LENGTH: Final = 100_000
_STEPS_PER_CHARACTER: Final = 20
"""The cost of rewriting and compiling, which is paid again wherever a failed variable is inlined."""
_unknown_reads: list[str] = []
"""What the current evaluation lacked. It is global because the library's callbacks receive no context."""


class ExpressionFailure(Struct, frozen=True):
    """The API server's error for an expression or, if `is_unknown`, why its result is unknown."""

    text: str
    is_unknown: bool = True


class PolicyScope(Struct, frozen=True, dict=True):
    """What a policy's expressions can read.

    Attributes:
        values: `object`, `request` and so on.
        known_paths: For each value that is only partly known, the dotted paths that are known.
        hidden_fields: Names of fields that are unknown wherever they occur.
        variables: The policy's variables, as expressions by name.
        generated_keys: Keys of maps that are known to be there, but whose values are unknown.
        results: The results so far, by expression.
        budget: Limits all expressions together.
    """

    values: Mapping[str, Any]
    known_paths: Mapping[str, tuple[str, ...]]
    hidden_fields: Collection[str]
    variables: Mapping[str, str]
    generated_keys: Collection[str] = ()
    results: dict[str, Any] = {}
    budget: PolicyBudget = msgspec.field(default_factory=PolicyBudget)

    @cached_property
    def _max_selected_size(self) -> int:
        """A larger variable was built by copying, and not merely selected from the request or written out."""
        return 2 * value_size(dict(self.values)) + 8 * max(map(len, self.variables.values()))

    def evaluate(self, expression: str) -> Any:
        """Return the value of an expression, or an `ExpressionFailure`."""
        if not expression:
            return ExpressionFailure("its expressions are redacted")
        if expression not in self.results:
            self.results[expression] = ExpressionFailure("a variable refers to itself")
            try:
                self.results[expression] = self._run(expression)
            except ImportError:
                self.results[expression] = ExpressionFailure("cel-expr-python is not installed")
            except MemoryError:
                self.results[expression] = ExpressionFailure("it is too costly to evaluate")
            except (RuntimeError, OverflowError, ValueError, UnsupportedError) as error:
                name = re.search(r"undeclared reference to '(\w+)' .*\n.*\b\1\(", str(error))
                feature = f"{name[1]}()" if name else "its CEL"
                self.results[expression] = ExpressionFailure(f"{feature} is not supported")
        return self.results[expression]

    def _run(self, expression: str) -> Any:
        reads: list[tuple[str, Any]] = []
        rewritten = self._rewrite(expression, reads)
        variables = dict(reads)
        sizes = {name: value_size(value) for name, value in variables.items()}
        built_size = sum(sizes[name] for name, _ in reads if sizes[name] > self._max_selected_size)
        self.budget.charge(sum(sizes[name] for name, _ in reads))
        if built_size and may_grow_beyond_memory(rewritten, built_size):
            raise MemoryError
        program = _compile(rewritten)
        BUDGET.reset()
        _unknown_reads.clear()
        result = program.eval(data={**self.values, "variables": variables})
        if isinstance(BUDGET.interruption, MemoryError | None):  # Ctrl-C must not turn into an unknown
            self.budget.charge(BUDGET.used_steps)
        BUDGET.raise_if_interrupted()
        if result.type().name() != "ERROR":
            value = result.plain_value()
            self.budget.charge(value_size(value))
            return value
        if _unknown_reads:
            return ExpressionFailure(f"it reads {_unknown_reads[0]}")
        for pattern, wording in _CERTAIN_ERRORS:
            if match := re.search(pattern, result.value()):
                text = f"expression '{expression}' resulted in error: {match.expand(wording)}"
                return ExpressionFailure(text, is_unknown=False)
        return ExpressionFailure(f"an expression fails here ({result.value().partition(': ')[2][:80]})")

    def _rewrite(self, expression: str, reads: list[tuple[str, Any]]) -> str:
        """Make unknown reads fail, and add the name and value of a variable to `reads` for each use of it."""
        self.budget.charge(_STEPS_PER_CHARACTER * len(expression))
        words = [text for kind, text in tokenize(expression) if kind != "comment"]
        indexes = [i for i, word in enumerate(words) if not word.isspace()]
        code = [*(words[i] for i in indexes), "", "", ""]
        for position, i in enumerate(indexes):
            word = code[position]
            previous = code[position - 1]
            field = code[position + 1 + (code[position + 1] == "?")]
            if word == "." and field in self.hidden_fields and previous not in ("labels", "annotations"):
                words[i] = f"[k8s_unknown('{field}')]."
            elif word[0] in "'\"" and self._is_unknown_key(code, position):
                words[i] = f"k8s_unknown({word})"
            elif word in _CALL_SUFFIXES and (previous, code[position + 1]) == (".", "("):
                if (end := closing_bracket_index(code, position + 1)) < len(indexes):
                    words[indexes[end]] += _CALL_SUFFIXES[word]
            elif word in ("indexOf", "lastIndexOf") and (previous, code[position + 1]) == (".", "("):
                # The library has these only for strings, and takes no more overloads. Those for lists have no offset.
                if "," not in code[position : closing_bracket_index(code, position + 1)]:
                    words[i] = f"k8s_{word}"
            elif word == "variables" and previous != "." and (name := code[position + 2]) in self.variables:
                if not isinstance(value := self.evaluate(self.variables[name]), ExpressionFailure):
                    reads.append((name, value))
                else:  # an error or an optional value cannot be passed in
                    words[indexes[position + 1]] = words[indexes[position + 2]] = ""
                    words[i] = f"({self._rewrite(self.variables[name], reads)})"
            elif word in self.known_paths and previous != ".":
                rest = "".join(code[position + 1 : position + 30])
                path = word
                end = 0
                while step := _STEP.match(rest, end):
                    path = f"{path}.{step[1] or step[2]}"
                    end = step.end()
                known = [f"{word}.{known_path}." for known_path in self.known_paths[word]]
                tests_presence = code[position - 2] + previous == "has(" or rest[end:].startswith(("==null", "!=null"))
                if not any(f"{path}.".startswith(k) or (tests_presence and k.startswith(f"{path}.")) for k in known):
                    words[i] = f"k8s_unknown('{path}')"
            if len(words[i]) > _MAX_LENGTH:
                raise MemoryError
        return "".join(words)

    def _is_unknown_key(self, code: Sequence[str], position: int) -> bool:
        """Return whether a string tests or reads a hidden field, or reads the value of a generated key."""
        key, following = code[position][1:-1], code[position + 1]
        if key in self.hidden_fields:
            return following in ("in", "]")
        opening = position - 1 - (code[position - 1] == "?")
        is_index = code[opening] == "[" and following == "]" and code[opening - 1] not in _BEFORE_LISTS
        return key in self.generated_keys and is_index


@lru_cache(maxsize=4096)
def checked_type(expression: str) -> tuple[str, str]:
    """Return the type of an expression's result, or else the library's errors. Those may be gaps in the library."""
    try:
        return _environment().compile(expression).return_type().name().lower(), ""
    except ImportError:
        return "", ""
    except (RuntimeError, ValueError) as error:
        return "", str(error)


def _read_unknown(name: str) -> None:
    _unknown_reads.append(name)
    raise ValueError(name)


@lru_cache(maxsize=4096)
def _compile(expression: str) -> Any:
    if may_grow_beyond_memory(expression):
        raise MemoryError
    with suppress(RuntimeError):
        return _compile_counted(expression)
    return _compile_counted(with_dynamic_ordering(expression))


def _compile_counted(expression: str) -> Any:
    with suppress(RuntimeError):  # loops with two variables cannot be counted, but the library has a limit too
        return _environment().compile(with_counted_loops(expression))
    return _environment().compile(expression)


@cache
def _environment() -> Any:
    from cel_expr_python import cel
    from cel_expr_python.ext import ext_bindings, ext_optional, ext_strings

    from kschedctl.cel.library import declarations, policy_declarations

    names = ("object", "oldObject", "request", "params", "namespaceObject", "variables")
    return cel.NewEnv(
        config=cel.NewEnvConfigFromYaml("extensions:\n- name: cel.lib.ext.comprev2\n"),
        variables=dict.fromkeys(names, cel.Type.DYN),
        extensions=[ext_strings.ExtStrings(2), ext_bindings.ExtBindings(), ext_optional.ExtOptional()],
        functions=[*declarations(), *policy_declarations(_read_unknown)],
    )
