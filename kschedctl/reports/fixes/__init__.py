"""Suggested fixes in reports."""
