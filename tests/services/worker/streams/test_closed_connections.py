"""A closed connection lets go of its outbox, so that both are freed without a garbage collection."""

import weakref

import asyncpg

from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.cluster.bus.edge_side import OutgoingConnection
from services.worker.streams.connection import Connection
from tests.support.echo import App
from tests.support.hosting import hosted


async def test_a_worker_keeps_nothing_of_a_closed_connection(pool: asyncpg.Pool) -> None:
    async with hosted(pool) as host:
        app = App()
        hello = Call("CourierService/Connect", Caller(Role.COURIER, "bo"), pb.Hello(courier_id="bo"))
        connection = Connection(host.runtime, host.sessions, hello, app)
        await connection.welcome()
        connection.close()
        outbox = weakref.ref(app)
        closed = weakref.ref(connection)
        del app
        assert outbox() is None
        del connection
        assert closed() is None


async def test_an_edge_lets_go_of_the_outbox_of_a_closed_connection() -> None:
    app = App()
    connection = OutgoingConnection("paris", 1, lambda *_: None, app, lambda: None)
    connection.close()
    outbox = weakref.ref(app)
    del app
    assert outbox() is None
