"""The function of docs/start/orders-tutorial.md: a Lambda handler behind an HTTP server."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any


def handler(event: dict[str, Any], context: object) -> None:
    for record in event["Records"]:
        if record["eventName"] == "INSERT":
            order = record["dynamodb"]["NewImage"]
            print(f"new order {order['id']['S']} from {order['shop']['S']}")


class Invocation(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        try:
            handler(json.loads(self.rfile.read(int(self.headers["Content-Length"]))), None)
            status, body = 200, b""
        except Exception as error:  # the trigger retries the batch
            status, body = 500, json.dumps({"errorMessage": repr(error)}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, code: object = "-", size: object = "-") -> None:
        pass


HTTPServer(("", 8080), Invocation).serve_forever()
