"""Shared code of the Python tests and scripts: clusters of real members, clients, faults and fixtures.

Test modules import from here, never from each other. pytest finds this package through tests/e2e/pytest.ini.
Scripts set PYTHONPATH in their first line, and run from the repository's root.
"""
