"""A recovery drill: sample posts, a faulty job that deletes them, and the incidents that Holdfast reports.

`run` starts this service only on its own, disposable cluster.
"""
import base64
import itertools
import json
import os
import time

from posts import now_ms, recent_key

BOARD = "tech"
PREFIX = f"forum/in/{BOARD}/"
HOUR_MS = 3600 * 1000
AUTHORS = ("Ada", "韩梅梅", "Omar", "Ingrid", "小明")
SUBJECTS = ("PostgreSQL", "Kubernetes", "Redis", "Kafka", "Prometheus", "Grafana", "ClickHouse", "MySQL", "Ceph", "GitLab")
THREADS = (("How do you back up {}?", "We copy it every night.", "Have you tried a restore?", "Not yet."),
           ("{} 升级经验", "下周升级，要注意什么？", "先在测试环境演练。", "别忘了回滚方案。"),
           ("Alerts for {}", "Ours are too noisy.", "Alert on symptoms.", "And link to a runbook."))


def seed(store):
    """Writes 30 topics with two replies each."""
    for i, (subject, (title, text, *replies)) in enumerate(itertools.product(SUBJECTS, THREADS)):
        topic, at = f"sample-{i:02}", now_ms() - (i + 1) * HOUR_MS
        about = {"title": title.format(subject), "text": text, "author": AUTHORS[i % len(AUTHORS)], "at": at}
        puts = []
        for n, reply in enumerate(replies, 1):
            post = {"author": AUTHORS[(i + n) % len(AUTHORS)], "text": reply, "at": at + n}
            about.update(replies=n, last_at=post["at"], last_by=post["author"])
            puts.append(store.put(f"{PREFIX}replies/{topic}/{post['at']}-0", json.dumps(post)))
        key = f"{PREFIX}topics/{topic}"
        store.commit([store.absent(key)], [*puts, store.put(key, json.dumps(about)),
                                           store.put(recent_key(BOARD, topic, about["last_at"]), json.dumps(topic))])


def serve(service):
    store = service.store
    if not store.get("forum/seeded")[0]:
        seed(store)
        store.client.put("forum/seeded", "true")

    @service.route("POST", "job")
    def faulty_job(request):
        """Acts like a cleanup job that has lost its filter. No single request looks unusual."""
        for suffix, _ in store.list(PREFIX):
            store.client.delete(PREFIX + suffix)
            time.sleep(0.02)
        return {}

    @service.route("GET", "status")
    def status(request):
        incidents = store.client.post("/holdfast/incidents", json={}).get("incidents", [])
        return {"keys": store.count(PREFIX),
                "incidents": [{"id": incident["id"], "keys": incident["keys"],
                               "prefix": base64.b64decode(incident.get("prefix", "")).decode(errors="replace"),
                               "command": f"{os.environ['FORUM_HOLDFASTCTL']} undo {incident['id']}"}
                              for incident in incidents if not incident.get("is_resolved")]}
