"""Research without a server: traces of real days, their simulation, experiments, studies, and models of cities."""
