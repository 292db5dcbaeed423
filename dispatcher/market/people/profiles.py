"""Client and courier profiles: names, phone numbers and default settings."""

from dispatcher.core.errors import InvalidField, NotAllowed
from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.times import timestamp
from dispatcher.market.state.couriers import get_own_wage
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from gig.v1 import pb

# The maximum number of spreadsheet column headings stored in a profile. The oldest are dropped first.
MAX_COLUMNS = 200
MAX_SKILLS = 16
OPERATOR_FIELDS = (
    "roles",
    "clear_roles",
    "employment_status",
    "hourly_wage",
    "clear_hourly_wage",
    "skills",
    "clear_skills",
)


def get_profile(state: MarketState, person_id: str) -> pb.Profile:
    """Return a person's profile, which contains only their ID if it has never been set."""
    return state.people.profiles.get(person_id) or pb.Profile(person_id=person_id)


@decides(pb.SetProfileRequest)
def set_profile(state: MarketState, request: pb.SetProfileRequest, context: Context) -> str:
    """Merge the request's fields into the person's profile, and record the full result."""
    is_own = context.role in (Role.CLIENT, Role.COURIER)
    if is_own:
        for field, _ in request.ListFields():
            if field.name in OPERATOR_FIELDS:
                raise NotAllowed("NOT_YOUR_ROLE", f"only operators can set {field.name}: leave it out")
    elif request.shares_phone:
        raise NotAllowed("NOT_YOUR_ROLE", "only the courier can turn on shares_phone: leave it out")

    profile = copy_message(get_profile(state, request.person_id))
    if request.HasField("display_name"):
        profile.display_name = request.display_name.strip()
    if request.HasField("phone"):
        phone = request.phone.strip()
        if not is_own and phone != profile.phone:  # the courier's consent applied only to the old number
            profile.shares_phone = False
        profile.phone = phone
    if request.HasField("place"):
        profile.place.CopyFrom(request.place)
    elif request.clear_place:
        profile.ClearField("place")

    if request.clear_hourly_wage:
        profile.ClearField("hourly_wage")
    kept_roles = () if request.clear_roles else profile.roles
    profile.roles[:] = sorted({*kept_roles, *request.roles})
    profile.skills[:] = sorted({*(() if request.clear_skills else profile.skills), *request.skills})
    if len(profile.skills) > MAX_SKILLS:
        raise InvalidField("skills", f"would give the person more than {MAX_SKILLS} skills: set clear_skills")
    for name in ("employment_status", "goods", "hourly_wage", "shares_phone"):
        if request.HasField(name):
            setattr(profile, name, getattr(request, name))

    old_wage = get_own_wage(get_profile(state, request.person_id))
    if old_wage != get_own_wage(profile):
        profile.past_wages.add(hourly_wage=old_wage, until_time=timestamp(context.now_us))

    if request.HasField("vehicle"):
        _merge_vehicle(profile, request.vehicle)

    if request.HasField("capacity"):
        rows = {row.vehicle_type: row for row in (*profile.capacities, request.capacity)}
        del profile.capacities[:]
        profile.capacities.extend(row for row in rows.values() if row.capacity.ByteSize())

    if request.columns:
        new_columns = {column.heading.casefold(): column for column in request.columns}
        columns = [column for column in profile.columns if column.heading.casefold() not in new_columns]
        columns += new_columns.values()
        del profile.columns[:]
        profile.columns.extend(columns[-MAX_COLUMNS:])

    if request.statuses:
        new_statuses = {status.text.casefold(): status for status in request.statuses}
        statuses = [status for status in profile.statuses if status.text.casefold() not in new_statuses]
        statuses += (status for status in new_statuses.values() if status.HasField("is_open"))
        del profile.statuses[:]
        profile.statuses.extend(statuses[-MAX_COLUMNS:])

    body = context.add().profile_set
    body.profile.CopyFrom(profile)
    body.operator_id = "" if is_own else context.caller_id
    return request.person_id


def _merge_vehicle(profile: pb.Profile, update: pb.VehicleDescription) -> None:
    """Set the fields that ``update`` contains. An empty string clears a field, and an empty update clears them all."""
    fields = [*profile.vehicle.ListFields(), *update.ListFields()] if update.ListFields() else []
    profile.ClearField("vehicle")
    for field, text in dict(fields).items():
        if text:
            setattr(profile.vehicle, field.name, text)
