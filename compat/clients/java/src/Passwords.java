import io.etcd.jetcd.Auth;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.options.WatchOption;
import java.util.List;

/** Enables authentication, works as a user who may access one prefix, and disables it again. */
final class Passwords {
    private static final ByteSequence ROOT = Fixture.bytes("root");
    private static final ByteSequence ALICE = Fixture.bytes("alice");
    private static final ByteSequence SECRET = Fixture.bytes("secret");

    private Passwords() {
    }

    static void logins(Fixture fixture) throws Exception {
        List<String> first = fixture.endpoints.subList(0, 1);
        try (Client admin = Fixture.clientOf(first)) {
            Auth auth = admin.getAuthClient();
            for (ByteSequence name : List.of(ROOT, ALICE)) {
                Fixture.of(auth.userAdd(name, SECRET));
                Fixture.of(auth.roleAdd(name));
                Fixture.of(auth.userGrantRole(name, name));
            }
            Fixture.of(auth.roleGrantPermission(ALICE, Fixture.bytes("auth/"), Fixture.bytes("auth0"), Permission.Type.READWRITE));
            Fixture.of(auth.authEnable());
        }
        try (Client alice = Fixture.builderOf(first).user(ALICE).password(SECRET).build();
            Client root = Fixture.builderOf(first).user(ROOT).password(SECRET).build()) {
            KV c = alice.getKVClient();
            Fixture.refused(c.get(Fixture.bytes("other")), ErrorCode.PERMISSION_DENIED, "etcdserver: permission denied");
            try (WatchQueue seen = new WatchQueue(alice.getWatchClient(), "auth/a", WatchOption.builder())) {
                Fixture.of(c.put(Fixture.bytes("auth/a"), Fixture.bytes("1")));
                Fixture.assertEqual(seen.take(1), "PUT auth/a=1", "the event");
            }
            Fixture.of(c.delete(Fixture.bytes("auth/a")));
            Fixture.of(root.getAuthClient().authDisable());
        }
        fixture.settle();
    }
}
