"""The path that every command takes: prepare the inputs, ask, diagnose, apply `--since`, and search for fixes.

`answer.py` runs the steps that follow a simulation. The folders hold one step each.
"""
