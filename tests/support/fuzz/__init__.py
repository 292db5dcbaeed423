"""Random valid and invalid input: requests for every method, and files for every reader."""
