"""Add, edit and remove nodes, with the agents that run on them."""
