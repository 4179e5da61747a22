"""What a report says besides its simulated result: blockers, unknowns and notes."""
