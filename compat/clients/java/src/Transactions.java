import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import java.util.List;

/** Transactions: comparisons, both branches, one inside another. */
final class Transactions {
    private Transactions() {
    }

    private record Case(Cmp compare, boolean holds) {
    }

    static void branches(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        ByteSequence a = Fixture.bytes("txn/a");
        ByteSequence none = Fixture.bytes("txn/none");
        Fixture.of(c.put(a, Fixture.bytes("m")));
        List<Case> cases = List.of(
            new Case(new Cmp(a, Cmp.Op.EQUAL, CmpTarget.value(Fixture.bytes("m"))), true),
            new Case(new Cmp(a, Cmp.Op.GREATER, CmpTarget.value(Fixture.bytes("m"))), false),
            new Case(new Cmp(a, Cmp.Op.LESS, CmpTarget.value(Fixture.bytes("n"))), true),
            new Case(new Cmp(a, Cmp.Op.EQUAL, CmpTarget.version(1)), true),
            new Case(new Cmp(none, Cmp.Op.EQUAL, CmpTarget.version(0)), true),
            new Case(new Cmp(a, Cmp.Op.NOT_EQUAL, CmpTarget.modRevision(0)), true),
            new Case(new Cmp(none, Cmp.Op.GREATER, CmpTarget.createRevision(0)), false));
        for (Case one : cases) {
            Op read = Op.get(a, GetOption.DEFAULT);
            TxnResponse response = Fixture.of(c.txn().If(one.compare).Then(read).commit());
            Fixture.assertEqual(response.isSucceeded(), one.holds, "comparison " + cases.indexOf(one));
            Fixture.assertEqual(response.getGetResponses().size(), one.holds ? 1 : 0, "the number of responses");
        }

        // Nested comparisons are evaluated before any write.
        Op inner = Op.txn(
            new Cmp[] {new Cmp(Fixture.bytes("txn/b"), Cmp.Op.EQUAL, CmpTarget.version(0))},
            new Op[] {put("txn/c", "then")},
            new Op[] {put("txn/c", "else")});
        Op deletion = Op.delete(a, DeleteOption.builder().withPrevKV(true).build());
        Op read = Op.get(Fixture.bytes("txn/b"), GetOption.DEFAULT);
        TxnResponse whole = Fixture.of(c.txn().Then(put("txn/b", "1"), read, deletion, inner).commit());
        long revision = whole.getHeader().getRevision();
        Fixture.must(whole.isSucceeded(), "a transaction without comparisons succeeds");
        Fixture.assertEqual(whole.getGetResponses().get(0).getKvs().get(0).getModRevision(), revision, "a read of what it put");
        Fixture.assertEqual(Fixture.text(whole.getDeleteResponses().get(0).getPrevKvs().get(0).getValue()), "m", "the deleted value");
        Fixture.must(whole.getTxnResponses().get(0).isSucceeded(), "the nested transaction succeeds");
        KeyValue nested = Fixture.of(c.get(Fixture.bytes("txn/c"))).getKvs().get(0);
        Fixture.assertEqual(List.of(Fixture.text(nested.getValue()), nested.getModRevision()), List.of("then", revision), "the nested put");

        // If either comparison fails, the whole failure branch runs.
        Cmp holds = new Cmp(Fixture.bytes("txn/b"), Cmp.Op.EQUAL, CmpTarget.version(1));
        Cmp fails = new Cmp(Fixture.bytes("txn/b"), Cmp.Op.EQUAL, CmpTarget.version(7));
        TxnResponse other = Fixture.of(c.txn().If(holds, fails).Then(put("txn/b", "no"))
            .Else(read, Op.delete(Fixture.bytes("txn/c"), DeleteOption.DEFAULT)).commit());
        Fixture.must(!other.isSucceeded(), "one of two comparisons fails");
        Fixture.assertEqual(Fixture.text(other.getGetResponses().get(0).getKvs().get(0).getValue()), "1", "the failure branch reads");
        Fixture.assertEqual(other.getDeleteResponses().get(0).getDeleted(), 1L, "the failure branch deletes");
    }

    private static Op put(String key, String value) {
        return Op.put(Fixture.bytes(key), Fixture.bytes(value), PutOption.DEFAULT);
    }
}
