import static io.etcd.jetcd.common.exception.ErrorCode.INVALID_ARGUMENT;
import static io.etcd.jetcd.common.exception.ErrorCode.NOT_FOUND;
import static io.etcd.jetcd.common.exception.ErrorCode.OUT_OF_RANGE;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.kv.DeleteResponse;
import io.etcd.jetcd.kv.GetResponse;
import io.etcd.jetcd.kv.PutResponse;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.CompactOption;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.GetOption.SortOrder;
import io.etcd.jetcd.options.GetOption.SortTarget;
import io.etcd.jetcd.options.PutOption;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** Keys, ranges, refusals, compaction, namespaces. */
final class Keys {
    private static final String FUTURE = "etcdserver: mvcc: required revision is a future revision";
    private static final String COMPACTED = "etcdserver: mvcc: required revision has been compacted";

    private Keys() {
    }

    static void keys(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        ByteSequence a = Fixture.bytes("kv/a");
        Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("kv/none"))).getCount(), 0L, "the count of a missing key");
        PutResponse first = Fixture.of(c.put(a, Fixture.bytes("1")));
        Fixture.must(!first.hasPrevKv(), "an unrequested previous value");
        PutResponse second = Fixture.of(c.put(a, Fixture.bytes("2"), PutOption.builder().withPrevKV().build()));
        Fixture.assertEqual(Fixture.text(second.getPrevKv().getValue()), "1", "the previous value");
        long revision = second.getHeader().getRevision();
        Fixture.assertEqual(revision, first.getHeader().getRevision() + 1, "the next revision");
        KeyValue got = Fixture.of(c.get(a)).getKvs().get(0);
        Fixture.assertEqual(List.of(got.getVersion(), got.getCreateRevision(), got.getModRevision(), got.getLease()),
            List.of(2L, revision - 1, revision, 0L), "version, revisions, lease");
        GetResponse past = Fixture.of(c.get(a, GetOption.builder().withRevision(revision - 1).build()));
        Fixture.assertEqual(Fixture.text(past.getKvs().get(0).getValue()), "1", "the historical read");
        GetResponse local = Fixture.of(c.get(a, GetOption.builder().withSerializable(true).build()));
        Fixture.must(local.getHeader().getMemberId() != 0 && local.getHeader().getClusterId() != 0, "a header has ids");

        // Binary data and empty values.
        ByteSequence binary = ByteSequence.from(new byte[] {'k', 'v', '/', 0, (byte) 0xff});
        Fixture.of(c.put(binary, ByteSequence.from(new byte[] {(byte) 0xfe, 0})));
        Fixture.assertEqual(Fixture.of(c.get(binary)).getKvs().get(0).getValue(), ByteSequence.from(new byte[] {(byte) 0xfe, 0}), "a binary value");
        Fixture.of(c.put(Fixture.bytes("kv/empty"), ByteSequence.EMPTY));
        Fixture.must(Fixture.of(c.get(Fixture.bytes("kv/empty"))).getKvs().get(0).getValue().isEmpty(), "an empty value");

        DeleteResponse deleted = Fixture.of(c.delete(a, DeleteOption.builder().withPrevKV(true).build()));
        Fixture.assertEqual(Fixture.text(deleted.getPrevKvs().get(0).getValue()), "2", "the deleted value");
        Fixture.assertEqual(Fixture.of(c.delete(a)).getDeleted(), 0L, "deleting a missing key");
        DeleteResponse rest = Fixture.of(c.delete(Fixture.bytes("kv/"), DeleteOption.builder().isPrefix(true).withPrevKV(true).build()));
        Fixture.assertEqual(rest.getPrevKvs().stream().map(KeyValue::getKey).toList(), List.of(binary, Fixture.bytes("kv/empty")), "the deleted keys");
    }

    static void ranges(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        long[] revisions = new long[4];
        String[][] puts = {{"a", "3"}, {"b", "1"}, {"c", "2"}, {"a", "3"}};
        for (int number = 0; number < puts.length; number++) {
            PutResponse put = Fixture.of(c.put(Fixture.bytes("range/" + puts[number][0]), Fixture.bytes(puts[number][1])));
            revisions[number] = put.getHeader().getRevision();
        }
        Map<GetOption.Builder, String> cases = new LinkedHashMap<>();
        cases.put(all(), "a b c");
        cases.put(all().withSortField(SortTarget.KEY).withSortOrder(SortOrder.DESCEND), "c b a");
        cases.put(all().withSortField(SortTarget.VALUE).withSortOrder(SortOrder.ASCEND), "b c a");
        cases.put(all().withSortField(SortTarget.CREATE).withSortOrder(SortOrder.DESCEND), "c b a");
        cases.put(all().withSortField(SortTarget.MOD).withSortOrder(SortOrder.ASCEND), "b c a");
        cases.put(all().withSortField(SortTarget.VERSION).withSortOrder(SortOrder.DESCEND).withLimit(1), "a");
        cases.put(all().withLimit(2), "a b");
        cases.put(all().withKeysOnly(true), "a b c");
        cases.put(all().withMinModRevision(revisions[2]), "a c");
        cases.put(all().withMaxModRevision(revisions[2]), "b c");
        cases.put(all().withMinCreateRevision(revisions[1]), "b c");
        cases.put(all().withMaxCreateRevision(revisions[1]), "a b");
        for (Map.Entry<GetOption.Builder, String> one : cases.entrySet()) {
            GetResponse got = Fixture.of(c.get(Fixture.bytes("range/"), one.getKey().build()));
            Fixture.assertEqual(names(got), one.getValue(), "the range for " + one.getValue());
            Fixture.assertEqual(got.getCount(), 3L, "its count");
        }
        GetResponse page = Fixture.of(c.get(Fixture.bytes("range/"), all().withLimit(2).build()));
        Fixture.must(page.isMore(), "a partial page sets more");
        GetResponse bare = Fixture.of(c.get(Fixture.bytes("range/"), all().withKeysOnly(true).build()));
        Fixture.must(bare.getKvs().stream().allMatch(kv -> kv.getValue().isEmpty()), "keys only");
        GetResponse counted = Fixture.of(c.get(Fixture.bytes("range/"), all().withCountOnly(true).build()));
        Fixture.must(counted.getCount() == 3 && counted.getKvs().isEmpty() && !counted.isMore(), "a count alone");
        GetResponse old = Fixture.of(c.get(Fixture.bytes("range/"), all().withRevision(revisions[1]).build()));
        Fixture.assertEqual(names(old), "a b", "the range as it was");
        GetOption half = GetOption.builder().withRange(Fixture.bytes("range/c")).build();
        Fixture.assertEqual(names(Fixture.of(c.get(Fixture.bytes("range/b"), half))), "b", "a half-open range");
        DeleteOption from = DeleteOption.builder().withRange(Fixture.bytes("range/d")).build();
        Fixture.assertEqual(Fixture.of(c.delete(Fixture.bytes("range/b"), from)).getDeleted(), 2L, "the deleted range");
    }

    private static GetOption.Builder all() {
        return GetOption.builder().isPrefix(true);
    }

    private static String names(GetResponse response) {
        return response.getKvs().stream().map(kv -> Fixture.text(kv.getKey()).substring(6)).collect(Collectors.joining(" "));
    }

    static void refusals(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        ByteSequence no = Fixture.bytes("no");
        ByteSequence one = Fixture.bytes("1");
        GetOption all = GetOption.builder().isPrefix(true).build();
        long before = Fixture.of(c.get(no, all)).getHeader().getRevision();
        Fixture.refused(c.put(ByteSequence.EMPTY, one), INVALID_ARGUMENT, "etcdserver: key is not provided");
        PutOption leased = PutOption.builder().withLeaseId(77).build();
        Fixture.refused(c.put(no, one, leased), NOT_FOUND, "etcdserver: requested lease not found");
        Fixture.refused(fixture.client.getLeaseClient().revoke(77), NOT_FOUND, "etcdserver: requested lease not found");
        Fixture.refused(c.get(no, GetOption.builder().withRevision(1L << 40).build()), OUT_OF_RANGE, FUTURE);
        Fixture.refused(c.put(no, ByteSequence.from(new byte[1_700_000])), INVALID_ARGUMENT, "etcdserver: request is too large");
        Op put = Op.put(no, one, PutOption.DEFAULT);
        Fixture.refused(c.txn().Then(put, put).commit(), INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request");
        Op[] many = IntStream.range(0, 129).mapToObj(number -> Op.put(Fixture.bytes("no/" + number), one, PutOption.DEFAULT))
            .toArray(Op[]::new);
        Fixture.refused(c.txn().Then(many).commit(), INVALID_ARGUMENT, "etcdserver: too many operations in txn request");
        GetResponse after = Fixture.of(c.get(no, all));
        Fixture.assertEqual(List.of(after.getCount(), after.getHeader().getRevision()), List.of(0L, before), "the state after rejected requests");
    }

    static void compaction(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        ByteSequence a = Fixture.bytes("compaction/a");
        Fixture.of(c.put(a, Fixture.bytes("1")));
        long revision = Fixture.of(c.put(a, Fixture.bytes("2"))).getHeader().getRevision();
        Fixture.of(c.compact(revision, CompactOption.builder().withCompactPhysical(true).build()));
        Fixture.refused(c.get(a, GetOption.builder().withRevision(revision - 1).build()), OUT_OF_RANGE, COMPACTED);
        Fixture.refused(c.compact(revision), OUT_OF_RANGE, COMPACTED);
        Fixture.refused(c.compact(revision + 1000), OUT_OF_RANGE, FUTURE);
        GetResponse at = Fixture.of(c.get(a, GetOption.builder().withRevision(revision).build()));
        Fixture.assertEqual(Fixture.text(at.getKvs().get(0).getValue()), "2", "the value at the compacted revision");
    }

    /** The client adds a prefix to keys in requests and strips it from responses. */
    static void namespaces(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        try (Client own = Fixture.builderOf(fixture.endpoints).namespace(Fixture.bytes("space/")).build()) {
            KV inside = own.getKVClient();
            Fixture.of(inside.put(Fixture.bytes("a"), Fixture.bytes("1")));
            Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("space/a"))).getCount(), 1L, "the key with its prefix");
            GetResponse got = Fixture.of(inside.get(Fixture.bytes("a"), GetOption.builder().isPrefix(true).build()));
            Fixture.assertEqual(Fixture.text(got.getKvs().get(0).getKey()), "a", "the key without it");
            Fixture.of(inside.delete(Fixture.bytes("a")));
        }
        Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("space/a"))).getCount(), 0L, "the count after deletion");
    }
}
