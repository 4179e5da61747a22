"""Validate objects as they are read, and convert those of older API versions."""
