"""Places and confirms an order: python3 order.py [URL] [ORDER_NUMBER]"""
import json
import sys
import uuid
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import HTTPCookieProcessor, Request, build_opener

shop = sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:7800"
number = sys.argv[2] if len(sys.argv) > 2 else uuid.uuid4().hex[:8]
run = f"{shop}/api/-/runs/checkout/{quote(f'ann/{number}', safe='')}"
client = build_opener(HTTPCookieProcessor())


def call(method, url, body=None, headers=None):
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", **(headers or {})}
    try:
        with client.open(Request(url, data, headers, method=method)) as response:
            return response.status, json.loads(response.read() or "null")
    except HTTPError as error:
        sys.exit(f"{error.code} {error.read().decode()}")


call("POST", f"{shop}/api/session", {"email": "ann@example.com", "password": "desk-goods"})

lines = [{"sku": "notebook", "quantity": 2}, {"sku": "mug", "quantity": 1}]
call("PUT", run, {"customer": "ann", "address": "1 Main Street", "lines": lines})
call("POST", f"{run}/signals/confirm", {"acceptTerms": True}, {"Idempotency-Key": number})

status = 202
while status == 202:
    status, tracking_numbers = call("GET", f"{run}/result?wait=30s")
print(f"Order {number} ships as {', '.join(tracking_numbers)}")
