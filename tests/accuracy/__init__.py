"""Suites that measure accuracy, and their recorders. See docs/development/testing.md."""
