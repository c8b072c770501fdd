"""Serves moto on a free loopback port, one request at a time: its tables have no locks."""

import logging

from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import make_server

logging.getLogger("werkzeug").setLevel(logging.ERROR)
server = make_server("127.0.0.1", 0, DomainDispatcherApplication(create_backend_app))
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
