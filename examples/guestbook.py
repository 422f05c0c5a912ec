#!/usr/bin/env python3
"""A guest book: a web page that shows what its visitors have written.

It uses the KV API and tries the next node when one does not answer. It needs only Python.

    slipring-admin create guestbook --key page --sort at:N
    python3 examples/guestbook.py [--port PORT] [NODE ...]
"""
import argparse
import html
import http.server
import json
import time
import urllib.error
import urllib.parse
import urllib.request

PLAYGROUND = ["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"]
FORM = '<form method="post"><input name="text" autofocus> <button>Write</button></form>'


def ask(nodes, method, path, item=None):
    """Every write has its own key, so a retry is safe."""
    body = None if item is None else json.dumps(item).encode()
    for node in nodes:
        request = urllib.request.Request(f"http://{node}/kv/guestbook/{path}", body, method=method)
        try:
            return json.load(urllib.request.urlopen(request, timeout=5))
        except urllib.error.HTTPError as error:
            if error.code < 500:
                raise
        except OSError:
            pass  # The next node has the same data.
    raise ConnectionError("no node answers")


class GuestBook(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        page = ask(self.server.nodes, "GET", "wall?descending=true&limit=20")
        entries = [row["siblings"][0] for row in page["items"]]
        lines = "".join(f"<p>{html.escape(entry['text'])}</p>\n" for entry in entries)
        self.answer(200, f"<!doctype html>\n<title>Guest book</title>\n{FORM}\n{lines}")

    def do_POST(self):
        fields = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        ask(self.server.nodes, "PUT", f"wall/{time.time_ns()}", {"text": fields.get("text", [""])[0]})
        self.answer(303, "", Location="/")

    def answer(self, status, text, **headers):
        body = text.encode()
        self.send_response(status)
        for name, value in {"Content-Type": "text/html; charset=utf-8", "Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="A guest book on Slipring.")
    parser.add_argument("--port", type=int, default=7490, help="the port of the web page")
    parser.add_argument("nodes", nargs="*", default=PLAYGROUND, help="HTTP addresses of the nodes")
    options = parser.parse_args()
    server = http.server.ThreadingHTTPServer(("127.0.0.1", options.port), GuestBook)
    server.nodes = options.nodes
    print(f"the guest book is at http://127.0.0.1:{options.port}", flush=True)
    try:
        server.serve_forever()
    except KeyboardInterrupt:
        pass
