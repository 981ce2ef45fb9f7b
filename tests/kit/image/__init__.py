"""The container image, built and run without an engine, by Podman, or by Kubernetes."""
