"""What stands in for the fields that a snapshot does not store."""
