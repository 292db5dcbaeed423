"""Receive jobs and couriers' alerts from a webhook, and pass them on to your apps' push service.

SECRET=$(gig webhooks set https://push.example.org/ --name apps --kind job_updated,courier_alert)
SECRET=$SECRET PORT=8080 python push_backend.py
"""

import os
from datetime import datetime

from aiohttp import web
from standardwebhooks import Webhook, WebhookVerificationError

webhook = Webhook(os.environ["SECRET"])
TITLES = {
    "JOB_STATE_ASSIGNED": "Your driver is on the way",
    "JOB_STATE_AT_PICKUP": "Your driver has arrived",
    "JOB_STATE_COMPLETED": "Your receipt is ready",
    "JOB_STATE_CANCELLED": "Your ride was cancelled",
    "JOB_STATE_EXPIRED": "We found no driver",
    "JOB_STATE_FAILED": "Your ride could not be completed",
}
states = {}  # the state that each job's client was last told; keep this in your database


async def push(person_id, kind, title, ttl_s=3600):
    """Show a notification through FCM or APNs here. Raise an exception only if a retry can help."""
    print(f"Push {kind} to {person_id}: {title} (ttl {ttl_s} s)", flush=True)


async def check_push_service():
    """Raise an exception while FCM or APNs is down, as a dry run shows. Sleeping couriers then get no offers."""


async def receive(request):
    try:
        message = webhook.verify(await request.read(), dict(request.headers))
    except WebhookVerificationError, ValueError:
        raise web.HTTPUnauthorized from None

    data = message["data"]
    if message["type"] == "courier_alert":
        left = datetime.fromisoformat(data["expire_time"]) - datetime.fromisoformat(message["timestamp"])
        await push(data["courier_id"], data["kind"], data["title"], int(left.total_seconds()))
    elif message["type"] == "job_updated":
        job = data["job"]
        if job["state"] in TITLES and job["state"] != states.get(job["job_id"]):
            await push(job["client_id"], "job_updated", TITLES[job["state"]])
        states[job["job_id"]] = job["state"]
    elif message["type"] == "webhook_test":
        await check_push_service()

    return web.Response()


app = web.Application()
app.router.add_post("/", receive)
web.run_app(app, host="127.0.0.1", port=int(os.environ.get("PORT", "8080")))
