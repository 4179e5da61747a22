"""Explanations of plugin results, computed only when they are reported."""
