"""Research: traces of real days, their simulation, experiments and studies."""
