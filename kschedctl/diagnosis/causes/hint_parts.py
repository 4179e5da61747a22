"""The parts of a hint as data, so that `diagnosis/hint_trials.py` can try each of them.

"Add a node like n1, or uncordon it" has two parts. If n1 is also full, only the first is worth printing.
"""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct


class HintAction(Enum):
    """What a part of a hint asks for."""

    COPY_NODE = auto()
    """Add a node like an existing one."""
    ADD_SUITABLE_NODE = auto()
    """Add a node that has what the existing ones lack, such as a label or a device."""
    ADD_DOMAIN = auto()
    """Add a node with another value of the main obstacle's topology key."""
    CLEAR_OBSTACLE = auto()
    """Remove the main obstacle on existing nodes: uncordon, tolerate, free capacity or request less."""
    OTHER = auto()
    """Something that cannot be written as a change."""

    @property
    def adds_node(self) -> bool:
        """Whether it asks for a new node."""
        return self not in (HintAction.CLEAR_OBSTACLE, HintAction.OTHER)


class HintPart(Struct, frozen=True):
    """One way out of a problem, with a `text` that can stand alone, and the `node` that it names, if any."""

    action: HintAction
    text: str
    node: str = ""
