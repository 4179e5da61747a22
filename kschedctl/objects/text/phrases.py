"""Text helpers for counts and abbreviated lists."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import accumulate
from typing import Final

from kschedctl.objects.well_known import DOMAIN_NOUNS, HOSTNAME

_MAX_NAMES: Final = 5
_MAX_LIST_WIDTH: Final = 20
_MAX_NAMES_WIDTH: Final = 120

_PROPER_NOUNS: Final = (
    "Argo ",
    "Cluster Autoscaler",
    "Deployment ",
    "Helm ",
    "Job ",
    "Karpenter",
    "Kubernetes",
    "Kueue",
    "Secret ",
    "Service ",
)


def plural(count: int, noun: str) -> str:
    """Format a count with its noun: `1 pod`, `2 pods`, `1,000,000 pods`."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"


def count_of_total(count: int, total: int, noun: str) -> str:
    """Format a part of a total: `2 of 3 pods`. A total of one is left out: `0 pods`, `1 pod`."""
    return plural(count, noun) if total == 1 else f"{count:,} of {plural(total, noun)}"


def change_phrase(before: object, after: object, separator: str = "to") -> str:
    """Format a change or a range: `40% to 93%`, or only `93%` if both ends read the same."""
    return str(after) if before == after else f"{before} {separator} {after}"


def duration_phrase(seconds: float) -> str:
    """Round a duration down to seconds, minutes, hours or days."""
    minutes = int(seconds // 60)
    if minutes < 1:
        return f"{max(int(seconds), 0)} s"
    if minutes < 120:
        return f"{minutes} min"
    return f"{minutes // 60} h" if minutes < 48 * 60 else f"{minutes // (24 * 60):,} d"


def duration_rounded_up(seconds: float) -> str:
    """Round a duration up. A grace period of six hours that began a minute ago must not read as five."""
    unit = 3600 if seconds > 2 * 3600 else 60 if seconds > 60 else 1
    seconds -= unit / 20 if unit == 3600 else 0  # but a few minutes more are no seventh hour
    return duration_phrase(-(-seconds // unit) * unit)


def same_domain_phrase(topology_key: str) -> str:
    """Return `on the same node`, `in the same zone` or the like."""
    preposition = "on" if topology_key == HOSTNAME else "in"
    return f"{preposition} the same {DOMAIN_NOUNS.get(topology_key, topology_key)}"


def no_replica_text(kind: str, name: str) -> str:
    """Say that a workload would be down."""
    return f"no replica of {kind} {name} would be running"


def format_names(names: Sequence[str], max_names: int = _MAX_NAMES) -> str:
    """Join the first `max_names` names and count the rest: `a, b and 3 more`."""
    return join_with_remainder(names[: readable_count(names, max_names)], len(names))


def readable_count(names: Sequence[str], max_names: int) -> int:
    """Return how many names a sentence can hold: two, and more only if they are short. A higher limit is meant."""
    widths = accumulate(len(name) + 2 for name in names[:max_names])
    fitting = sum(width <= _MAX_NAMES_WIDTH for width in widths)
    return max_names if max_names > _MAX_NAMES + 1 else max(min(max_names, 2), fitting)


def join_with_remainder(names: Sequence[str], total_count: int) -> str:
    """Join `names` names, and append how many of `total_count` were omitted."""
    remainder_suffix = f" and {total_count - len(names)} more" if total_count > len(names) else ""
    return ", ".join(names) + remainder_suffix


def join_with_or(options: Sequence[str]) -> str:
    """Join alternatives: `a`, `a or b`, `a, b or c`."""
    return " or ".join(phrase_part for phrase_part in (", ".join(options[:-1]), options[-1]) if phrase_part)


def missing_object_hint(kind: str, name: str) -> str:
    """Return the hint for an object that is missing from the input but may exist in the cluster."""
    return f"{kind} {name} is not in the input; add its manifest, or take the snapshot with that kind"


def format_devices(devices: Sequence[str], nodes: Collection[str]) -> str:
    """Name DRA devices given as `pool/name`: `device "full" on n1`. Most pools are named after their node."""
    pool = devices[0].rpartition("/")[0] if devices else ""
    location_suffix = ""
    if pool in nodes and all(device.rpartition("/")[0] == pool for device in devices):
        devices = [device.rpartition("/")[2] for device in devices]
        location_suffix = f" on {pool}"
    device_names = format_names([f'"{device}"' for device in devices], 4)
    return f"{'devices' if len(devices) > 1 else 'device'} {device_names}{location_suffix}"


def nodes_phrase(node_names: Sequence[str]) -> str:
    """Name one node or a few short ones, and otherwise count them: `n1 and n2`, `14 nodes`."""
    if len(node_names) == 1:
        return node_names[0]
    if node_names and len(", ".join(node_names)) <= _MAX_LIST_WIDTH:
        return f"{', '.join(node_names[:-1])} and {node_names[-1]}"
    return plural(len(node_names), "node")


def lower_first(text: str) -> str:
    """Continue a sentence with an instruction. A name such as PVC or NodePool keeps its capital."""
    first_word = text.partition(" ")[0]
    return text if any(map(str.isupper, first_word[1:])) else text[:1].lower() + text[1:]


def as_sentence(text: str) -> str:
    """Give a clause a capital letter and a full stop. A name or a field, such as shop/web, keeps its case."""
    if not text:
        return ""
    first_word = text.partition(" ")[0].rstrip(",:")
    is_plain_word = first_word.isalpha() and first_word.islower() and first_word not in ("kubectl", "kschedctl", "cpu")
    text = text[0].upper() + text[1:] if is_plain_word else text
    return text if text.endswith((".", "?")) else f"{text}."


def as_clause(sentence: str) -> str:
    """Undo `as_sentence`. A kind or a product, such as Deployment or Karpenter, keeps its capital."""
    clause = sentence if ": " in sentence else sentence.removesuffix(".")  # a quoted message stays whole
    return clause if clause.startswith(_PROPER_NOUNS) else lower_first(clause)


def join_sentences(*texts: str) -> str:
    """Join statements into a paragraph, each as a sentence and only once."""
    return " ".join(dict.fromkeys(map(as_sentence, filter(None, texts))))
