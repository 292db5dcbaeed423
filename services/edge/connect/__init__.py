"""The methods of the contract over the Connect protocol (https://connectrpc.com/docs/protocol)."""
