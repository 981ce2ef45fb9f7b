"""The S3 gateway in tests: its processes, and a client that signs requests."""
