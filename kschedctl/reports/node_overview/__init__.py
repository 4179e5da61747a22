"""The report of `explain nodes`."""
