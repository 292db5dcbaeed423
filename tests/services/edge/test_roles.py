"""A person with several roles may do what any of these roles may, and nothing else."""

from google.protobuf.empty_pb2 import Empty
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import NotAllowed
from dispatcher.core.roles import Role
from services.calls.call import Call
from services.calls.caller import Caller, sort_by_precedence
from services.calls.methods import METHOD_TABLE, Method
from services.edge.admit import choose_role

SOME_ROLES = st.sets(st.sampled_from(Role), min_size=1).map(sort_by_precedence)
PEOPLE = st.sampled_from(["ann", "bo"])


def role_of_call(method: Method, roles: tuple[str, ...], subjects: dict[str, str], chosen: str = "") -> str | None:
    """Return the role in which Ann makes a call about these subjects, or None if she may not."""
    request = method.request_class(**subjects)
    try:
        return choose_role(method, Caller(roles[0], "ann", roles=roles), chosen, request).role
    except NotAllowed:
        return None


@given(
    SOME_ROLES,
    st.sampled_from([row for row in METHOD_TABLE.values() if not row.descriptor.client_streaming]),
    st.data(),
)
def test_a_call_is_made_in_the_first_role_that_may_make_it(roles, method, data) -> None:
    subjects = {name: data.draw(PEOPLE) for name in sorted(method.access.subjects)}
    allowed = [role for role in roles if role_of_call(method, (role,), subjects)]
    assert role_of_call(method, roles, subjects) == next(iter(allowed), None)
    for chosen in Role:
        assert role_of_call(method, roles, subjects, chosen) == (chosen if chosen in allowed else None)


@given(
    st.sets(st.sampled_from([Role.CLIENT, Role.COURIER, Role.VENDOR]), min_size=1).map(sort_by_precedence),
    PEOPLE,
    PEOPLE,
    PEOPLE,
)
def test_a_job_is_read_in_the_role_that_the_person_has_in_it(roles, client, courier, vendor) -> None:
    parties = {Role.CLIENT: client, Role.COURIER: courier, Role.VENDOR: vendor}
    own = [role for role in (Role.CLIENT, Role.VENDOR) if role in roles and parties[role] == "ann"]
    if role := role_of_call(METHOD_TABLE["JobService/GetJob"], roles, {}):
        call = Call("JobService/GetJob", Caller(role, "ann", roles=roles), Empty())
        try:
            call.authorize_party(parties)
        except NotAllowed:
            assert not own
        else:
            assert call.caller.role == own[0]
