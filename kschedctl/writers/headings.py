"""Letter case for column titles and labels. Words that look like names, paths or keys keep their case."""

from __future__ import annotations


def upper_case(title: str) -> str:
    """Format a column title as kubectl does."""
    return " ".join(word.upper() if _is_plain_word(word) else word for word in title.split(" "))


def sentence_case(label: str) -> str:
    """Capitalize the first word of a label."""
    first_word = label.partition(" ")[0]
    return label[0].upper() + label[1:] if _is_plain_word(first_word) and first_word.islower() else label


def _is_plain_word(word: str) -> bool:
    return word.isascii() and word.strip("(),").isalpha()
