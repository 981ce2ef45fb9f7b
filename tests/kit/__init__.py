"""The modules that the test scripts share.  tests/README.md describes them."""
