"""The clients of a server. Users import these names from ``gig.client``."""

from gig.v1.courier_service_pb2 import ConfirmationRequest, Courier, Notice, OfferClosed, ReservationOffer, Welcome
from gig.v1.job_pb2 import Job, JobChange, JobSpec, JobState, StopPurpose, StopState
from gig.v1.job_service_pb2 import Address, Quote
from gig.v1.offer_pb2 import Offer
from gig.v1.series_pb2 import JobSeries, Recurrence
from services.client.blocking import CourierClient, OperatorClient, RiderClient
from services.client.courier import AsyncCourierClient
from services.client.courier_session import Batching, Disconnected, Event, Refused
from services.client.errors import (
    CallError,
    InvalidRequest,
    LimitReached,
    NotAllowed,
    NotAuthenticated,
    NotFound,
    RequestReused,
    Unavailable,
    WrongState,
)
from services.client.messages import delivery, place, ride
from services.client.operators import AsyncOperatorClient
from services.client.retries import Retries
from services.client.rider import AsyncRiderClient
from services.client.server import Server

__all__ = [
    "Address",
    "AsyncCourierClient",
    "AsyncOperatorClient",
    "AsyncRiderClient",
    "Batching",
    "CallError",
    "ConfirmationRequest",
    "Courier",
    "CourierClient",
    "Disconnected",
    "Event",
    "InvalidRequest",
    "Job",
    "JobChange",
    "JobSeries",
    "JobSpec",
    "JobState",
    "LimitReached",
    "NotAllowed",
    "NotAuthenticated",
    "NotFound",
    "Notice",
    "Offer",
    "OfferClosed",
    "OperatorClient",
    "Quote",
    "Recurrence",
    "Refused",
    "RequestReused",
    "ReservationOffer",
    "Retries",
    "RiderClient",
    "Server",
    "StopPurpose",
    "StopState",
    "Unavailable",
    "Welcome",
    "WrongState",
    "delivery",
    "place",
    "ride",
]
