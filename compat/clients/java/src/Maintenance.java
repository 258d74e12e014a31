import static io.etcd.jetcd.common.exception.ErrorCode.FAILED_PRECONDITION;

import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.cluster.Member;
import io.etcd.jetcd.maintenance.StatusResponse;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;

/** Member list, status, hashes, alarms and leadership transfer. */
final class Maintenance {
    private Maintenance() {
    }

    static void members(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        long revision = Fixture.of(c.put(Fixture.bytes("maintenance/a"), Fixture.bytes("1"))).getHeader().getRevision();
        List<Member> members = Fixture.of(fixture.client.getClusterClient().listMember()).getMembers();
        Set<String> urls = members.stream().flatMap(one -> one.getClientURIs().stream()).map(Object::toString).collect(Collectors.toSet());
        Fixture.assertEqual(urls, new HashSet<>(fixture.endpoints), "the client URLs");
        Set<String> names = members.stream().map(Member::getName).collect(Collectors.toSet());
        Fixture.assertEqual(names, Set.of("m1", "m2", "m3"), "the names");
        Fixture.must(members.stream().noneMatch(Member::isLearner), "no member is a learner");
        fixture.settle();
        Set<Long> ids = new HashSet<>();
        Set<Long> leaders = new HashSet<>();
        Set<Integer> hashes = new HashSet<>();
        for (int index = 0; index < fixture.endpoints.size(); index++) {
            StatusResponse status = fixture.status(index);
            Fixture.must(!status.getVersion().isEmpty() && status.getDbSize() > 0 && status.getDbSizeInUse() > 0, "a status: " + status);
            Fixture.must(status.getRaftTerm() > 0 && status.getRaftIndex() > 0 && status.getRaftAppliedIndex() > 0, "a status: " + status);
            Fixture.must(status.getErrorList().isEmpty() && !status.isLearner(), "a status: " + status);
            ids.add(status.getHeader().getMemberId());
            leaders.add(status.getLeader());
            hashes.add(Fixture.of(fixture.client.getMaintenanceClient().hashKV(fixture.endpoints.get(index), revision)).getHash());
        }
        Fixture.assertEqual(ids, members.stream().map(Member::getId).collect(Collectors.toSet()), "the ids");
        Fixture.assertEqual(List.of(leaders.size(), hashes.size()), List.of(1, 1), "the number of leaders and of hashes");
        Fixture.must(Fixture.of(fixture.client.getMaintenanceClient().listAlarms()).getAlarms().isEmpty(), "there is no alarm");

        // Only the leader accepts MoveLeader, and the target becomes leader.
        int old = fixture.leader();
        int next = (old + 1) % fixture.endpoints.size();
        long target = fixture.status(next).getHeader().getMemberId();
        try (Client follower = Fixture.clientOf(List.of(fixture.endpoints.get(next)));
            Client leading = Fixture.clientOf(List.of(fixture.endpoints.get(old)))) {
            Fixture.refused(follower.getMaintenanceClient().moveLeader(target), FAILED_PRECONDITION, "etcdserver: not leader");
            Fixture.of(leading.getMaintenanceClient().moveLeader(target));
        }
        Fixture.assertEqual(fixture.leader(), next, "the leader after the move");
        Fixture.of(c.put(Fixture.bytes("maintenance/a"), Fixture.bytes("2")));
    }
}
