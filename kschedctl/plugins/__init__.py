"""The built-in scheduler plugins, for programs that add their own."""
