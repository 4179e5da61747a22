"""Our own reasoning about a simulation's result: its causes, its fixes, and what it cannot show."""
