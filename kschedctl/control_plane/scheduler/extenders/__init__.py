"""HTTP scheduler extenders: requests, responses and transports."""
