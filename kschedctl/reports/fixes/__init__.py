"""Fixes in reports."""
