"""Keep a job's watch from going back to an older position when another process takes it over."""

from google.protobuf.field_mask_pb2 import FieldMask

from gig.v1 import pb

_POSITION_FIELDS = ("position", "accuracy_metres", "position_time")
_ETA_FIELDS = ("expected_pickup_time", "expected_dropoff_time", "expected_stop_times")


class ResumedWatch:
    """Fills in a watch's latest position until the new process, which starts from the log, has a GPS fix as recent."""

    def __init__(self) -> None:
        self._latest: pb.Job | None = None

    def resume(self, last_response: bytes) -> None:
        """Note the last response before the watch moved."""
        job = pb.WatchJobResponse.FromString(last_response).job
        if job.courier.HasField("position_time"):
            self._latest = job

    def correct(self, response: bytes) -> bytes:
        """Return a response with the position that was last shown, if its own is older."""
        if self._latest is None:
            return response

        decoded = pb.WatchJobResponse.FromString(response)
        job, latest = decoded.job, self._latest
        if not job.courier.HasField("position_time"):
            return response

        is_older = job.courier.position_time.ToMicroseconds() < latest.courier.position_time.ToMicroseconds()
        if not is_older or job.assign_time != latest.assign_time:  # another courier has their own positions
            self._latest = None
            return response

        is_same_plan = (job.stops, job.courier.stops_before) == (latest.stops, latest.courier.stops_before)
        fields = FieldMask(paths=_POSITION_FIELDS + _ETA_FIELDS if is_same_plan else _POSITION_FIELDS)
        fields.MergeMessage(latest.courier, job.courier, replace_message_field=True, replace_repeated_field=True)
        return decoded.SerializeToString()
