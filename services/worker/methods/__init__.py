"""The methods of the contract: one module for each service, and the larger parts of their responses."""
