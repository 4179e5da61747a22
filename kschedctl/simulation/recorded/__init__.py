"""What the input has recorded about its objects, and which of that still holds."""
