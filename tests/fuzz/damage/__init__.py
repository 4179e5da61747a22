"""Run every command on realistic clusters that lack some objects and optional fields."""
