"""Build HTML elements. All input text is escaped here."""

from __future__ import annotations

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
        f' {key.rstrip("_").replace("_", "-")}="{text(str(value))}"'
        for key, value in attributes.items()
        if value is not None
    )
    inner = "".join(part if isinstance(part, Markup) else text(part) for part in content)
    return Markup(f"<{name}{attribute_text}>{inner}</{name}>")


def void_element(name: str, /, **attributes: str | int | None) -> Markup:
    """Build an element without an end tag."""
    return Markup(element(name, **attributes).removesuffix(f"</{name}>"))
