"""The edge: authenticate, limit and validate calls from the network, and pass them to the worker.

A call arrives in ``grpc``, or through ``http`` in ``connect``. ``serve`` has it checked by ``admit``, which uses
``auth`` and ``limits``, and ``markets`` passes it to its worker. ``pages`` has the web pages.
``edge`` opens both ports.
"""
