"""Shared code of the Python tests and scripts: clusters of real members, clients, faults and fixtures.

Test modules import from here, never from each other. pytest finds this package through tests/e2e/pytest.ini.
Scripts set PYTHONPATH in their first line, and run from the repository's root.
"""

import os

# A program without credentials asks its cloud's metadata service. No test may reach the real one, so each is a closed
# port on loopback, unless a test names its mock.
os.environ.update(AWS_EC2_METADATA_SERVICE_ENDPOINT="http://127.0.0.1:1", GCE_METADATA_HOST="127.0.0.1:1",
                  AZURE_POD_IDENTITY_AUTHORITY_HOST="http://127.0.0.1:1", AZURE_AUTHORITY_HOST="http://127.0.0.1:1")
# Nor may it use the logins of the developer, which would lead to a real token service.
for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_", "GOOGLE_"))
             and not name.endswith(("_AUTHORITY_HOST", "_METADATA_SERVICE_ENDPOINT"))]:
    del os.environ[name]
os.environ.update(CLOUDSDK_CONFIG="/nonexistent")
