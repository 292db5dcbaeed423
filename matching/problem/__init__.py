"""The input to a matching round: open jobs, couriers and their plans, travel times and policy settings."""

from geo.units import Bools
from matching.problem.columns import MISSING, SKILLS_PER_WORD, TOLERANCE_S, Capabilities, Columnar, Masks
from matching.problem.couriers import Couriers, Plans
from matching.problem.jobs import JobStops, OpenJobs, Rides
from matching.problem.problem import Bookings, Commitment, Exclusions, Insertion, Problem, RecentRides, Sharing, Solver
from matching.terms import Weights

__all__ = [
    "MISSING",
    "SKILLS_PER_WORD",
    "TOLERANCE_S",
    "Bookings",
    "Bools",
    "Capabilities",
    "Columnar",
    "Commitment",
    "Couriers",
    "Exclusions",
    "Insertion",
    "JobStops",
    "Masks",
    "OpenJobs",
    "Plans",
    "Problem",
    "RecentRides",
    "Rides",
    "Sharing",
    "Solver",
    "Weights",
]
