// Increments a counter with a compare-and-swap, registers a key with a lease, and watches a prefix.
import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.concurrent.CountDownLatch;

public final class Example {
    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    static int increment(KV kv, ByteSequence key) throws Exception {
        while (true) {
            var found = kv.get(key).get().getKvs();
            int count = found.isEmpty() ? 1 : Integer.parseInt(found.get(0).getValue().toString()) + 1;
            long revision = found.isEmpty() ? 0 : found.get(0).getModRevision();
            var done = kv.txn().If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.modRevision(revision)))
                .Then(Op.put(key, bytes(String.valueOf(count)), PutOption.DEFAULT)).commit().get();
            if (done.isSucceeded()) {
                return count;
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        try (var client = Client.builder()
                .endpoints("http://127.0.0.1:2379", "http://127.0.0.1:22379", "http://127.0.0.1:32379").build()) {
            var kv = client.getKVClient();
            System.out.println("visits: " + increment(kv, bytes("visits")));

            var prefix = bytes("services/");
            var services = kv.get(prefix, GetOption.builder().isPrefix(true).build()).get();
            long lease = client.getLeaseClient().grant(10).get().getID(); // seconds
            client.getLeaseClient().keepAlive(lease, Observers.observer(renewed -> { }));
            kv.put(bytes("services/web/1"), bytes("http://10.0.0.7/"),
                PutOption.builder().withLeaseId(lease).build()).get();

            var seen = new CountDownLatch(1);
            var next = WatchOption.builder().isPrefix(true)
                .withRevision(services.getHeader().getRevision() + 1).build();
            client.getWatchClient().watch(prefix, next, response -> {
                response.getEvents().forEach(event -> System.out.println(event.getKeyValue().getKey()));
                seen.countDown();
            });
            seen.await();
        }
    }
}
