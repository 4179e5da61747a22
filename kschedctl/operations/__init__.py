"""The Python API, with one folder per command. Each function returns the report that its command prints."""
