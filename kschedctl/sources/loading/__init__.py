"""Collect the objects of all inputs. `load` is the entry point."""
