"""The API objects of a simulation, and what it remembers about its run."""
