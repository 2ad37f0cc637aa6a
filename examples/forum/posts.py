"""Boards, topics, replies.

    forum/boards/BOARD                      {"en", "zh"}: its name
    forum/in/BOARD/topics/TOPIC             the topic, with its reply count and latest reply
    forum/in/BOARD/recent/NEWEST-TOPIC      TOPIC: an index, most recent reply first
    forum/in/BOARD/replies/TOPIC/TIME-ID    a reply

A board's contents share one prefix, so they can be counted, watched, deleted and restored as a unit.
"""
import json
import secrets
import time

from service import Refused, Request

TEXT_MAX = 20000
TITLE_MAX = 120
PAGE = 50
REPLIES_PAGE = 500
BOARDS = {"lounge": {"en": "Lounge", "zh": "闲聊"},
          "tech": {"en": "Technology", "zh": "技术"},
          "books": {"en": "Books", "zh": "读书"}}
TIME_MAX = 10 ** 13  # in milliseconds; timestamps have 13 digits until the year 2286


def now_ms():
    return time.time_ns() // 1_000_000


def recent_key(board, topic, at):
    """Returns the index key. Ranges are read in ascending key order, so the timestamp is inverted to put the
    newest topic first."""
    return f"forum/in/{board}/recent/{TIME_MAX - at:013}-{topic}"


def serve(service):
    store = service.store
    for board, names in BOARDS.items():
        store.commit([store.absent(f"forum/boards/{board}")],
                     [store.put(f"forum/boards/{board}", json.dumps(names))])

    def board_of(request: Request) -> str:
        board = request.part(1)
        if not store.get(f"forum/boards/{board}")[0]:
            raise Refused("not found", 404)
        return board

    def topics_of(board, after=""):
        """Returns a page of topics, most recent reply first. Each index entry costs one extra read."""
        prefix, topics = f"forum/in/{board}/recent/", []
        while len(topics) < PAGE and (found := store.list(prefix, PAGE - len(topics), after)):
            for after, topic in found:
                about, _ = store.get(f"forum/in/{board}/topics/{topic}")
                # An undo can bring back an entry that a reply has superseded.
                if about and prefix + after == recent_key(board, topic, about["last_at"]):
                    topics.append({"board": board, "id": topic, "place": after, **about})
        return topics

    @service.route("GET", "boards")
    def boards(request):
        """Lists the boards. Holdfast counts the keys in a range without reading them."""
        return [{"id": board, **names, "topics": store.count(f"forum/in/{board}/topics/")}
                for board, names in store.list("forum/boards/")]

    @service.route("GET", "recent")
    def recent(request):
        found = [topic for board, _ in store.list("forum/boards/") for topic in topics_of(board)]
        return sorted(found, key=lambda topic: -topic["last_at"])[:PAGE]

    @service.route("GET", "board")
    def board(request):
        return topics_of(board_of(request), request.query.get("after", ""))

    @service.route("GET", "topic")
    def topic(request):
        """Returns a topic with a page of its replies, oldest first."""
        board, topic = request.part(1), request.part(2)
        about, _ = store.get(f"forum/in/{board}/topics/{topic}")
        if not about:
            raise Refused("not found", 404)
        found, revision = store.snapshot(f"forum/in/{board}/replies/{topic}/", REPLIES_PAGE, request.query.get("after", ""))
        # The page watches for replies after this revision, so it misses none.
        return {**about, "board": board, "id": topic, "revision": revision, "more": len(found) == REPLIES_PAGE,
                "answers": [{"id": suffix, **reply} for suffix, reply in found]}

    @service.route("GET", "live")
    def live(request):
        """Streams new replies by watching from the revision at which the page was read."""
        board, topic = request.part(1), request.part(2)
        try:
            revision = int(request.query.get("after", ""))
        except ValueError:
            raise Refused("bad request") from None
        changes = store.watch(f"forum/in/{board}/replies/{topic}/", revision)
        # A browser reconnects from the same revision, and deduplicates replies by ID.
        request.send_events(change and change[1] and {"id": change[0], **change[1]}
                            for change in changes)

    @service.route("POST", "board")
    def create_topic(request):
        board, author = board_of(request), request.signed_in()
        at = now_ms()
        topic = f"{at}-{secrets.token_hex(3)}"
        about = {"title": request.text("title", TITLE_MAX), "text": request.text("text", TEXT_MAX),
                 "author": author, "at": at, "replies": 0, "last_at": at, "last_by": author}
        key = f"forum/in/{board}/topics/{topic}"
        # If the response is lost, the retry finds that the topic exists and changes nothing.
        store.commit([store.absent(key)],
                     [store.put(key, json.dumps(about)),
                      store.put(recent_key(board, topic, at), json.dumps(topic))])
        return {"id": topic}

    @service.route("POST", "topic")
    def reply(request):
        """Adds a reply, and updates the counter and the index in the same transaction."""
        board, topic, author = request.part(1), request.part(2), request.signed_in()
        text = request.text("text", TEXT_MAX)
        topic_key = f"forum/in/{board}/topics/{topic}"
        unique = secrets.token_hex(3)
        while True:
            about, revision = store.get(topic_key)
            if not about:
                raise Refused("not found", 404)
            at = max(now_ms(), about["last_at"] + 1)
            key = f"forum/in/{board}/replies/{topic}/{at}-{unique}"
            changed = {**about, "replies": about["replies"] + 1, "last_at": at, "last_by": author}
            if store.commit(
                    # Fails if another reply was added since the read; the loop then retries.
                    [store.unchanged(topic_key, revision)],
                    [store.put(key, json.dumps({"author": author, "text": text, "at": at})),
                     store.put(topic_key, json.dumps(changed)),
                     store.delete(recent_key(board, topic, about["last_at"])),
                     store.put(recent_key(board, topic, at), json.dumps(topic))]):
                return {}
            if store.get(key)[0]:
                return {}  # our first attempt succeeded, but its response was lost
