"""A web server for `test --serve`, which reads before it locks."""

import os
import socketserver


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        if self.request.recv(1):
            os.system("bash job.sh load lock store unlock")


address = ("127.0.0.1", int(os.environ["LEASEHOLD_PORT"]))
socketserver.ThreadingTCPServer(address, Handler).serve_forever()
