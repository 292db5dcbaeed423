"""Pseudonymise an erased person in the in-memory state, with the same result as replaying the redacted log."""

from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market.state.feature import TouchedRecords, rename_key_in_order, select_records
from dispatcher.market.state.market import MarketState


def rename_person(state: MarketState, erased: Erased, touched: TouchedRecords) -> None:
    """Replace a person's ID with their pseudonym. ``touched`` lists the records that mention the person.

    The running time grows with the number of those records, of couriers and of recent requests.
    """
    for job_id, job in select_records(state.jobs, touched.jobs).items():
        redact_record(job, erased)
        state.mark_job_changed(job_id)

    if erased.person_id in state.couriers:
        _rename_courier(state, erased)

    for feature in state.list_features():
        feature.rename(erased, touched)
    rename_key_in_order(state.reserved, erased)
    state.due.rename(erased.person_id, erased.pseudonym)


def _rename_courier(state: MarketState, erased: Erased) -> None:
    redact_record(state.couriers[erased.person_id], erased)
    state.columns.ids[state.courier_index[erased.person_id]] = erased.pseudonym

    rename_key_in_order(state.couriers, erased)
    rename_key_in_order(state.courier_index, erased)
    rename_key_in_order(state.clocks, erased)
    rename_key_in_order(state.silent, erased)
