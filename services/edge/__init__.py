"""The edge: authenticate, limit and validate calls from the network, and pass them to the worker.

``grpc`` receives gRPC calls; ``http`` and ``connect`` receive Connect calls. ``serve`` runs each call: ``admit`` checks
it with ``auth`` and ``limits``, then ``markets`` routes it to its worker. ``pages`` has the web pages.
``edge`` opens both ports.
"""
