"""Go's arithmetic, formatting, sorting and regular expressions, where Python's differ."""
