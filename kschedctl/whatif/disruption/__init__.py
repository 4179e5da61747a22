"""Simulate node drains, upgrades and scale-downs."""
