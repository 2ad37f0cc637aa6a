import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.io.OutputStream;
import java.net.URI;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * Exercises the whole jetcd API against an empty cluster at HOST:PORT. Prints a line for each step
 * that passes, and exits with status 1 at the first failure.
 */
public final class Main {
    interface Step {
        void run() throws Exception;
    }

    private final String endpoint;
    private final Client client;

    private Main(String endpoint) {
        this.endpoint = "http://" + endpoint;
        client = Client.builder().endpoints(this.endpoint).build();
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    /** Waits up to a minute for the result. */
    static <T> T wait(CompletableFuture<T> future) throws Exception {
        return future.get(1, TimeUnit.MINUTES);
    }

    static <T> T next(BlockingQueue<T> queue) throws Exception {
        T found = queue.poll(1, TimeUnit.MINUTES);
        expect(found != null, "timed out waiting for a response");
        return found;
    }

    static void expect(boolean ok, Object what) {
        if (!ok) {
            throw new IllegalStateException(String.valueOf(what));
        }
    }

    void keys() throws Exception {
        var kv = client.getKVClient();
        wait(kv.put(bytes("a"), bytes("1")));
        var put = wait(kv.put(bytes("a"), bytes("2"), PutOption.builder().withPrevKV().build()));
        expect(put.getPrevKv().getValue().equals(bytes("1")), put);
        var got = wait(kv.get(bytes("a")));
        expect(got.getKvs().get(0).getVersion() == 2, got);
        wait(kv.put(bytes("ab"), bytes("3")));
        var sorted = GetOption.builder().isPrefix(true).withLimit(1)
            .withSortField(GetOption.SortTarget.KEY).withSortOrder(GetOption.SortOrder.DESCEND).build();
        var range = wait(kv.get(bytes("a"), sorted));
        expect(range.getCount() == 2 && range.isMore() && range.getKvs().get(0).getKey().equals(bytes("ab")), range);
        var deleted = wait(kv.delete(bytes("a"), DeleteOption.builder().isPrefix(true).withPrevKV(true).build()));
        expect(deleted.getDeleted() == 2 && deleted.getPrevKvs().size() == 2, deleted);
    }

    void transactions() throws Exception {
        var kv = client.getKVClient();
        wait(kv.put(bytes("t"), bytes("1")));
        var made = wait(kv.txn()
            .If(new Cmp(bytes("t"), Cmp.Op.EQUAL, CmpTarget.value(bytes("1"))),
                new Cmp(bytes("none"), Cmp.Op.EQUAL, CmpTarget.createRevision(0)))
            .Then(Op.put(bytes("t"), bytes("2"), PutOption.DEFAULT), Op.get(bytes("t"), GetOption.DEFAULT))
            .Else(Op.delete(bytes("t"), DeleteOption.DEFAULT))
            .commit());
        expect(made.isSucceeded() && made.getGetResponses().get(0).getKvs().get(0).getValue().equals(bytes("2")), made);
        wait(kv.compact(made.getHeader().getRevision()));
    }

    void watches() throws Exception {
        var seen = new LinkedBlockingQueue<WatchResponse>();
        var options = WatchOption.builder().isPrefix(true).withPrevKV(true).withCreateNotify(true).build();
        try (Watch.Watcher watcher = client.getWatchClient().watch(bytes("w/"), options, seen::add)) {
            expect(next(seen).isCreatedNotify(), "not created");
            wait(client.getKVClient().put(bytes("w/a"), bytes("1")));
            expect(next(seen).getEvents().get(0).getEventType() == WatchEvent.EventType.PUT, "no put");
            wait(client.getKVClient().delete(bytes("w/a")));
            var deletion = next(seen).getEvents().get(0);
            expect(deletion.getEventType() == WatchEvent.EventType.DELETE
                && deletion.getPrevKV().getValue().equals(bytes("1")), deletion);
        }
    }

    void leases() throws Exception {
        var leases = client.getLeaseClient();
        long id = wait(leases.grant(3)).getID();
        wait(client.getKVClient().put(bytes("l"), bytes("1"), PutOption.builder().withLeaseId(id).build()));
        expect(wait(leases.keepAliveOnce(id)).getTTL() == 3, "not renewed");
        var renewed = new LinkedBlockingQueue<LeaseKeepAliveResponse>();
        try (var kept = leases.keepAlive(id, Observers.observer(renewed::add))) {
            next(renewed);
            next(renewed);
        }
        var left = wait(leases.timeToLive(id, LeaseOption.builder().withAttachedKeys().build()));
        expect(left.getGrantedTTL() == 3 && left.getKeys().size() == 1, left);
        wait(leases.revoke(id));
        expect(wait(client.getKVClient().get(bytes("l"))).getCount() == 0, "the key outlived its lease");
    }

    void locks() throws Exception {
        long lease = wait(client.getLeaseClient().grant(60)).getID();
        var held = wait(client.getLockClient().lock(bytes("lock"), lease));
        wait(client.getLockClient().unlock(held.getKey()));
        wait(client.getLeaseClient().revoke(lease));
    }

    void election() throws Exception {
        var elections = client.getElectionClient();
        var observed = new LinkedBlockingQueue<LeaderResponse>();
        long lease = wait(client.getLeaseClient().grant(60)).getID();
        LeaderKey leader = wait(elections.campaign(bytes("election"), lease, bytes("first"))).getLeader();
        elections.observe(bytes("election"), new Election.Listener() {
            @Override
            public void onNext(LeaderResponse response) {
                observed.add(response);
            }

            @Override
            public void onError(Throwable error) {
                System.err.println(error);
            }

            @Override
            public void onCompleted() {
            }
        });
        expect(next(observed).getKv().getValue().equals(bytes("first")), "observed the wrong leader");
        wait(elections.proclaim(leader, bytes("second")));
        expect(next(observed).getKv().getValue().equals(bytes("second")), "observed the wrong leader");
        expect(wait(elections.leader(bytes("election"))).getKv().getValue().equals(bytes("second")), "wrong leader");
        wait(elections.resign(leader));
    }

    void maintenance() throws Exception {
        var maintenance = client.getMaintenanceClient();
        expect(wait(maintenance.statusMember(endpoint)).getDbSize() > 0, "no size");
        expect(wait(maintenance.listAlarms()).getAlarms().isEmpty(), "alarms");
        int hash = wait(maintenance.hashKV(endpoint, 0)).getHash();
        wait(maintenance.defragmentMember(endpoint));
        expect(wait(maintenance.hashKV(endpoint, 0)).getHash() == hash, "defragmentation changed the hash");
        expect(wait(maintenance.snapshot(OutputStream.nullOutputStream())) % 512 == 32, "no trailing checksum");
    }

    void members() throws Exception {
        var cluster = client.getClusterClient();
        var added = wait(cluster.addMember(List.of(URI.create("http://127.0.0.1:1")), true));
        expect(wait(cluster.listMember()).getMembers().size() == 2, "expected two members");
        wait(cluster.removeMember(added.getMember().getId()));
    }

    void users() throws Exception {
        var auth = client.getAuthClient();
        wait(auth.roleAdd(bytes("reader")));
        wait(auth.roleGrantPermission(bytes("reader"), bytes("a"), bytes("b"), Permission.Type.READ));
        wait(auth.userAdd(bytes("alice"), bytes("secret")));
        wait(auth.userGrantRole(bytes("alice"), bytes("reader")));
        expect(wait(auth.userGet(bytes("alice"))).getRoles().equals(List.of("reader")), "alice's roles");
        wait(auth.userDelete(bytes("alice")));
        wait(auth.roleDelete(bytes("reader")));
    }

    private int run() {
        Map<String, Step> steps = new LinkedHashMap<>();
        steps.put("keys and ranges", this::keys);
        steps.put("transactions and compaction", this::transactions);
        steps.put("watches", this::watches);
        steps.put("leases", this::leases);
        steps.put("locks", this::locks);
        steps.put("an election", this::election);
        steps.put("maintenance", this::maintenance);
        steps.put("members", this::members);
        steps.put("users and roles", this::users);
        for (var step : steps.entrySet()) {
            try {
                step.getValue().run();
            } catch (Exception error) {
                System.err.println(step.getKey() + ": " + error);
                return 1;
            }
            System.out.println(step.getKey());
        }
        return 0;
    }

    public static void main(String[] arguments) {
        if (arguments.length != 1) {
            System.err.println("usage: java -jar interop-java.jar HOST:PORT");
            System.exit(1);
        }
        System.exit(new Main(arguments[0]).run());
    }
}
