"""Private messages.

    forum/mail/NAME/talks/OTHER          {"text", "at", "unread"}: the latest message in the conversation
    forum/mail/NAME/with/OTHER/TIME-ID   {"author", "text", "at"}

Each user has a separate copy. One transaction writes both, so a message is never half delivered.
"""
import json
import secrets
import time

from service import Refused


def serve(service):
    store = service.store

    @service.route("GET", "talks")
    def talks(request):
        found, revision = store.snapshot(f"forum/mail/{request.signed_in()}/talks/")
        people = [{"name": name, **talk} for name, talk in found]
        return {"revision": revision,
                "talks": sorted(people, key=lambda talk: -talk["at"])}

    @service.route("GET", "talk")
    def talk(request):
        name, other = request.signed_in(), request.part(1)
        messages = [message for _, message in store.list(f"forum/mail/{name}/with/{other}/")]
        key = f"forum/mail/{name}/talks/{other}"
        head, revision = store.get(key)
        if head and head["unread"]:
            # If a new message arrives concurrently, the comparison fails and it stays unread.
            store.commit([store.unchanged(key, revision)],
                         [store.put(key, json.dumps({**head, "unread": 0}))])
        return messages

    @service.route("GET", "live")
    def live(request):
        name = request.signed_in()
        changes = store.watch(f"forum/mail/{name}/talks/", int(request.query.get("after", 0)))
        request.send_events(change and change[1] and {"name": change[0], **change[1]}
                            for change in changes)

    @service.route("POST", "talk")
    def send(request):
        name, other = request.signed_in(), request.part(1)
        text = request.text("text", 5000)
        if other == name or not store.get(f"forum/users/{other}")[0]:
            raise Refused("unknown user", 404)
        at = time.time_ns() // 1_000_000
        message = json.dumps({"author": name, "text": text, "at": at})
        unique = f"{at}-{secrets.token_hex(3)}"
        ours, theirs = (f"forum/mail/{name}/talks/{other}", f"forum/mail/{other}/talks/{name}")
        copy = f"forum/mail/{name}/with/{other}/{unique}"
        while True:
            head, revision = store.get(theirs)
            unread = (head["unread"] if head else 0) + 1
            if store.commit([store.unchanged(theirs, revision)],
                            [store.put(copy, message),
                             store.put(f"forum/mail/{other}/with/{name}/{unique}", message),
                             store.put(ours, json.dumps({"text": text, "at": at, "unread": 0})),
                             store.put(theirs, json.dumps({"text": text, "at": at,
                                                           "unread": unread}))]):
                return {}
            if store.get(copy)[0]:
                return {}
