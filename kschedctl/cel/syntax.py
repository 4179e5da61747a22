"""Parse an expression that is known to compile. Our CEL library does not expose its syntax tree."""

from __future__ import annotations

from typing import Final, NamedTuple

from kschedctl.cel.reads import NAMESPACES, code_of
from kschedctl.errors import UnsupportedError

_PRECEDENCE: Final = (("||",), ("&&",), ("==", "!=", "<=", ">=", "<", ">", "in"), ("+", "-"), ("*", "/", "%"))
_LONG_OPERATORS: Final = ("||", "&&", "==", "!=", "<=", ">=")


class Expression(NamedTuple):
    """A node of the tree.

    Attributes:
        form: `string`, `scalar`, `name`, `list`, `map`, `select` or `call`.
        text: The literal as written, or the name of the variable, field, function or operator.
        operands: A method's receiver comes first. A map's keys and values alternate. `&&` and `||` have two or more.
    """

    form: str
    text: str = ""
    operands: tuple[Expression, ...] = ()


def parse(expression: str) -> Expression:
    """Return the tree. Macros stay calls, `a[b]` is a call of `[]`, and `a[?b]` and `a.?b` are calls of `[?]`.

    Raises:
        UnsupportedError: The expression has other syntax, such as that of a message.
    """
    parser = _Parser(code_of(expression))
    tree = parser.conditional()
    parser.expect("")
    return tree


def _call(function: str, *operands: Expression) -> Expression:
    return Expression("call", function, operands)


class _Parser:
    def __init__(self, code: list[str]) -> None:
        self._words: list[str] = []
        for word in code:
            if self._words and self._words[-1] + word in _LONG_OPERATORS:
                self._words[-1] += word
            else:
                self._words.append(word)
        self._words.reverse()

    def _peek(self) -> str:
        return self._words[-1] if self._words else ""

    def _take(self) -> str:
        return self._words.pop() if self._words else ""

    def _accept(self, *words: str) -> str:
        return self._take() if self._peek() in words else ""

    def expect(self, word: str) -> None:
        if self._take() != word:
            raise UnsupportedError(f"cannot parse a CEL expression: expected {word!r}")

    def conditional(self) -> Expression:
        condition = self._binary(0)
        if not self._accept("?"):
            return condition
        if_true = self._binary(0)
        self.expect(":")
        return _call("?:", condition, if_true, self.conditional())

    def _binary(self, level: int) -> Expression:
        if level == len(_PRECEDENCE):
            return self._unary()
        left = self._binary(level + 1)
        while operator := self._accept(*_PRECEDENCE[level]):
            is_chain = operator in ("&&", "||") and left[:2] == ("call", operator)
            left = _call(operator, *(left.operands if is_chain else (left,)), self._binary(level + 1))
        return left

    def _unary(self) -> Expression:
        operators = []
        while operator := self._accept("!", "-"):
            operators.append(operator)
        operand = self._member()
        is_negative_literal = operators == ["-"] and operand.form == "scalar"
        return _call(operators[0], operand) if len(operators) % 2 and not is_negative_literal else operand

    def _member(self) -> Expression:
        operand = self._primary()
        while opening := self._accept(".", "["):
            is_optional = self._accept("?")
            if opening == "[":
                operand = _call("[?]" if is_optional else "[]", operand, self.conditional())
                self.expect("]")
            elif is_optional:
                operand = _call("[?]", operand, Expression("string", repr(self._take())))
            else:
                operand = self._field_or_method(operand, self._take())
        return operand

    def _field_or_method(self, operand: Expression, name: str) -> Expression:
        if not self._accept("("):
            return Expression("select", name, (operand,))
        if operand.form == "name" and operand.text in NAMESPACES:
            return _call(f"{operand.text}.{name}", *self._items(")"))
        return _call(name, operand, *self._items(")"))

    def _primary(self) -> Expression:
        word = self._take()
        if word == "(":
            inner = self.conditional()
            self.expect(")")
            return inner
        if word in ("[", "{"):
            return Expression("list", "", self._items("]")) if word == "[" else Expression("map", "", self._items("}"))
        if word.endswith(("'", '"')):
            return Expression("string", word)
        if word[:1].isdigit() or word == ".":
            return Expression("scalar", self._number(word))
        if word in ("true", "false", "null"):
            return Expression("scalar", word)
        if not word.isidentifier():
            raise UnsupportedError(f"cannot parse a CEL expression: unexpected {word!r}")
        return _call(word, *self._items(")")) if self._accept("(") else Expression("name", word)

    def _number(self, text: str) -> str:
        if text.isdecimal():
            text += self._accept(".")
        if text.endswith("."):
            text += self._take()
        if text[-1] in "eE" and not text.startswith("0x"):
            text += self._take() + self._take()
        return text

    def _items(self, closing: str) -> tuple[Expression, ...]:
        items = []
        while not self._accept(closing):
            self._accept("?")
            items.append(self.conditional())
            self._accept(",", ":")
        return tuple(items)
