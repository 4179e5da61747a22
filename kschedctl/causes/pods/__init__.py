"""Rules between pods, priorities and pod groups: their causes and candidate fixes."""
