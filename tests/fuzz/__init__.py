"""Fuzz tests with inputs generated from kschedctl's own types and from corrupted fixtures."""
