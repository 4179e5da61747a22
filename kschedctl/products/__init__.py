"""What is known about specific platforms, operators and tools, as rows of data with their sources."""
