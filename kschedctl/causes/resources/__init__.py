"""Requests and devices: their causes and candidate fixes."""
