"""One obstacle, and every way to ask about it. See docs/accuracy.md."""
