from tests.simulation.conftest import ask

__all__ = ["ask"]
