"""The gRPC port: handlers for every method of the contract, reflection and health."""
