"""Recalculate the bill of each job that left its ordered route, and compare it with the logged prices and postings."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any

from dispatcher.core.events import get_posting_subjects
from dispatcher.core.messages import copy_message
from dispatcher.core.price_lists import read_prices
from dispatcher.core.stops import FIRST, LAST, get_route
from dispatcher.pricing.bill import HANDOVER, Bill, Tariffs, compute_bill, select_lines, sum_lines
from dispatcher.pricing.prices import CALLED_OFF, METER, TOP_UP
from gig.v1 import pb


@dataclass(slots=True)
class BillCheck:
    """Checks the prices that other checks compare with the postings, and the pay of couriers who handed a job over."""

    _policies: dict[int, pb.Policy] = field(default_factory=dict)
    # Clients' own tariffs, by client ID and version.
    _client_tariffs: dict[tuple[str, int], pb.ClientTariff] = field(default_factory=dict)
    # For jobs that were handed over: the courier of each part by its first stop, and each courier's posted pay.
    _couriers: dict[str, dict[int, str]] = field(default_factory=dict)
    _pays: Counter[tuple[str, str]] = field(default_factory=Counter)

    def check(self, body: Any) -> Iterator[str]:
        """Take in the next event's body, and yield an error message for each amount that differs from the bill."""
        self._record(body)
        is_rerouted = isinstance(body, pb.StopChanged) and body.follow_up
        if not (is_rerouted or isinstance(body, pb.JobHandedOver | pb.LostJobCompleted)):
            return

        job = body.job
        if job.agreed.policy_version not in self._policies:
            return

        bill = self._compute_bill(job)
        for name, price, expected in (("fare", job.fare, bill.fare), ("pay", job.pay, bill.pay)):
            amount = price.total.minor_units - sum_lines(select_lines(price, METER, TOP_UP))
            if amount != expected.total.minor_units:
                yield f"the {name} of job {job.job_id} is {amount}, but its bill is {expected.total.minor_units}"

        if not is_rerouted and body.courier_id != job.courier_id:
            starts = [stop.stop_id for stop in get_route(job) if stop is job.stops[FIRST] or stop.purpose == HANDOVER]
            couriers = self._couriers.get(job.job_id, {})
            parts = zip(starts, bill.earlier_pays, strict=False)
            due = sum(pay.total.minor_units for start, pay in parts if couriers.get(start) == body.courier_id)
            if 0 < self._pays[job.job_id, body.courier_id] < due:  # hourly couriers get nothing
                yield f"courier {body.courier_id} is paid less than the {due} in the bill of job {job.job_id}"

    def _record(self, body: Any) -> None:
        match body:
            case pb.PolicySet():
                self._policies[body.policy.version] = read_prices(body.policy)
            case pb.OperatorActed(intervention=intervention) if intervention.HasField("client_tariff"):
                tariff = read_prices(intervention.client_tariff)
                self._client_tariffs[intervention.client_id, tariff.version] = tariff
            case pb.StopChanged(job=job) if job.job_id in self._couriers:
                dropped_ids = {stop.stop_id for stop in job.stops if stop.state == pb.STOP_STATE_REMOVED}
                is_merged = next(reversed(self._couriers[job.job_id]), None) in dropped_ids
                if is_merged or not job.HasField("agreed"):  # the earlier parts were paid under other terms
                    self._couriers[job.job_id].clear()
            case pb.JobHandedOver(job=job):
                handover = [stop for stop in get_route(job) if stop.purpose == HANDOVER][LAST]
                couriers = self._couriers.setdefault(job.job_id, {job.stops[FIRST].stop_id: body.courier_id})
                couriers[handover.stop_id] = job.courier_id

        if self._couriers and hasattr(body, "postings") and (job_id := get_posting_subjects(body)[0]) in self._couriers:
            for leg in body.postings.legs:
                if leg.account == pb.ACCOUNT_COURIER and not leg.held:
                    self._pays[job_id, leg.holder_id] += leg.minor_units

    def _compute_bill(self, job: pb.Job) -> Bill:
        policy = self._policies[job.agreed.policy_version]
        client_tariff = self._client_tariffs.get((job.client_id, job.tariff_version), pb.ClientTariff())

        # A call-off does not waive the wait at the return, whose line comes after the credit.
        job = copy_message(job)
        credit_index = len(list(takewhile(lambda line: line.kind != CALLED_OFF, job.fare.lines)))
        last_wait = sum_lines(job.fare.lines[credit_index + 1 :])
        del job.fare.lines[credit_index:]

        bill = compute_bill(job, Tariffs.find(job, policy, client_tariff.fares))
        bill.fare.total.minor_units += last_wait
        return bill
