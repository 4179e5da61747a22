"""Build HTML elements. All input text is escaped here."""

from __future__ import annotations

from collections.abc import Iterable
from html import escape

from kschedctl.safe_text import safe_text


class Markup(str):
    """HTML that needs no further escaping."""

    __slots__ = ()


def text(content: str) -> Markup:
    """Escape text."""
    return Markup(escape(safe_text(content)))


def element(name: str, /, *content: str, **attributes: str | int | None) -> Markup:
    """Build an element.

    Args:
        name: The tag name.
        content: The children. Anything that is not `Markup` is escaped.
        attributes: Write `class_` for class and `_` for a hyphen. None omits the attribute.
    """
    attribute_text = "".join(
        f' {attribute_name.rstrip("_").replace("_", "-")}="{text(str(attribute_value))}"'
        for attribute_name, attribute_value in attributes.items()
        if attribute_value is not None
    )
    inner_html = "".join(child if isinstance(child, Markup) else text(child) for child in content)
    return Markup(f"<{name}{attribute_text}>{inner_html}</{name}>")


def void_element(name: str, /, **attributes: str | int | None) -> Markup:
    """Build an element without an end tag."""
    return Markup(element(name, **attributes).removesuffix(f"</{name}>"))


def stretched_svg(*shapes: Markup, width: int, height: int, label: str | None = None) -> Markup:
    """Build a picture that stretches to fill its box. Screen readers skip it unless it has a label."""
    accessibility = {"aria_hidden": "true"} if label is None else {"role": "img", "aria_label": label}
    return element("svg", *shapes, viewBox=f"0 0 {width} {height}", preserveAspectRatio="none", **accessibility)


def preformatted(lines: Iterable[str]) -> Markup:
    """Build a block that keeps its lines. A line break inside one of them is escaped, as in any text."""
    return element("pre", Markup("\n".join(line if isinstance(line, Markup) else text(line) for line in lines)))
