"""Builders, mock servers and other code that tests share, by topic."""
