"""`plan`: which nodes to add, remove or replace."""
