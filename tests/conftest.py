"""Makes pytest run `tests/__init__.py` before a test module imports a client library."""
