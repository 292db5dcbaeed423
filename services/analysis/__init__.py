"""Tools for analysts and researchers, and the readers of CSV files and local times that they share."""
