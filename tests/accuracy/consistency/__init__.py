"""Ask one question through every command that can answer it, and require one verdict."""
