"""The admission control of the simulated API server. Every write and every new pod passes `control.admit`."""
