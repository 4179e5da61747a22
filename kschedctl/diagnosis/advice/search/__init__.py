"""The one search for fixes: `loop` tries steps, `proof` judges them, and `ranking` orders the result."""
