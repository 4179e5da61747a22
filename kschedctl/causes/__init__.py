"""What has changed: differences from a state that worked, and values that are nearly right."""
