"""Read Meal Delivery Routing Problem instances as traces."""

from pathlib import Path

import pyarrow as pa

from load_tests.traces.mdrp import Instance, minute_to_us, read_instance
from load_tests.traces.schema import REQUESTS, SHIFTS, Tally, build_table
from load_tests.traces.source import Format, Plane, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback


class MdrpFormat(Format):
    """A directory of orders, restaurants and shifts, with planar coordinates."""

    name = "mdrp"
    title = "an instance of Grubhub's Meal Delivery Routing Problem"
    mapping = """\
request_time: placement_time, in minutes from 2018-01-01T00:00Z. pickup_after: ready_time. client_id and pickup: the
restaurant. Positions are metres on a plane. Shifts: on_time to off_time, from the courier's starting position. Travel
times, service times and the guaranteed pay are those of the instance."""

    def recognises(self, path: Path) -> bool:
        """Return whether the path appears to be in this format."""
        return (path / "orders.txt").is_file() and (path / "restaurants.txt").is_file()

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - small file
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        instance = read_instance(path)
        rules = instance.parameters
        plane = Plane(
            metres_per_minute=rules.metres_per_minute,
            round_up_to_s=60.0,
            pickup_service_s=rules.pickup_service * 60,
            dropoff_service_s=rules.dropoff_service * 60,
        )

        source = "public instances by Grubhub (Reyes et al. 2018)"
        metadata = TraceMetadata(
            name=instance.name, format=self.name, source=source, instance_set=True, plane=plane, shifts_recorded=True
        )
        tally = Tally(rows=len(instance.orders))
        return TraceSource(
            metadata=metadata,
            batches=iter([_build_requests(instance)]),
            tally=tally,
            shifts=lambda: _build_shifts(instance),
        )


def _build_requests(instance: Instance) -> pa.Table:
    orders = instance.orders
    kitchens = [instance.restaurants[order.restaurant] for order in orders]

    return build_table(
        REQUESTS,
        {
            "request_id": [order.name for order in orders],
            "kind": ["delivery"] * len(orders),
            "client_id": [order.restaurant for order in orders],
            "request_time": [minute_to_us(order.placement) for order in orders],
            "pickup_after": [minute_to_us(order.ready) for order in orders],
            "pickup_latitude": [kitchen.y for kitchen in kitchens],
            "pickup_longitude": [kitchen.x for kitchen in kitchens],
            "dropoff_latitude": [order.y for order in orders],
            "dropoff_longitude": [order.x for order in orders],
        },
    )


def _build_shifts(instance: Instance) -> pa.Table:
    shifts = [shift for shift in instance.shifts if shift.off > shift.on]
    return build_table(
        SHIFTS,
        {
            "courier_id": [shift.name for shift in shifts],
            "online_time": [minute_to_us(shift.on) for shift in shifts],
            "offline_time": [minute_to_us(shift.off) for shift in shifts],
            "latitude": [shift.y for shift in shifts],
            "longitude": [shift.x for shift in shifts],
            "vehicle": ["car"] * len(shifts),
        },
    )
