"""Read Cargo ridesharing benchmark instances as traces."""

from pathlib import Path

import pyarrow as pa

from load_tests.traces.cargo import CargoInstance, read_instance, second_to_us
from load_tests.traces.schema import REQUESTS, SHIFTS, Tally, build_table
from load_tests.traces.source import Format, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback


class CargoFormat(Format):
    """A NAME.instance file, with its road network in the same directory."""

    name = "cargo"
    title = "an instance of the Cargo ridesharing benchmark"
    mapping = """\
request_time: EARLY, in seconds from 2016-01-01T00:00Z. Pickup and drop-off: the positions of ORIGIN and DEST in the
road network. persons: Q. Shifts: each vehicle from its EARLY to the latest arrival of any customer."""

    def recognises(self, path: Path) -> bool:
        """Return whether the path appears to be in this format."""
        return path.suffix == ".instance"

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - small file
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        instance = read_instance(path)

        source = "Cargo benchmark (Pan, Li and Hu, PVLDB 2019)"
        metadata = TraceMetadata(
            name=instance.name, format=self.name, source=source, instance_set=True, shifts_recorded=True
        )
        tally = Tally(rows=len(instance.customers))
        return TraceSource(
            metadata=metadata,
            batches=iter([_build_requests(instance)]),
            tally=tally,
            shifts=lambda: _build_shifts(instance),
        )


def _build_requests(instance: CargoInstance) -> pa.Table:
    customers = instance.customers
    roads = instance.roads
    origins = [customer.origin for customer in customers]
    destinations = [customer.destination for customer in customers]

    return build_table(
        REQUESTS,
        {
            "request_id": [customer.name for customer in customers],
            "kind": ["ride"] * len(customers),
            "client_id": [f"client-{customer.name}" for customer in customers],
            "request_time": [second_to_us(customer.early) for customer in customers],
            "pickup_latitude": roads.latitude[origins],
            "pickup_longitude": roads.longitude[origins],
            "dropoff_latitude": roads.latitude[destinations],
            "dropoff_longitude": roads.longitude[destinations],
            "persons": [customer.seats for customer in customers],
        },
    )


def _build_shifts(instance: CargoInstance) -> pa.Table:
    end = max((customer.late for customer in instance.customers), default=0.0)
    vehicles = [vehicle for vehicle in instance.vehicles if vehicle.early < end]
    nodes = [vehicle.node for vehicle in vehicles]

    return build_table(
        SHIFTS,
        {
            "courier_id": [vehicle.name for vehicle in vehicles],
            "online_time": [second_to_us(vehicle.early) for vehicle in vehicles],
            "offline_time": [second_to_us(end)] * len(vehicles),
            "latitude": instance.roads.latitude[nodes],
            "longitude": instance.roads.longitude[nodes],
            "vehicle": ["car"] * len(vehicles),
        },
    )
