"""Put a command's question to the search for fixes, and test the advice that a report gives in words."""
