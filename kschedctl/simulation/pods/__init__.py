"""The life of one pod: its record, its start, its removal and its replacement."""
