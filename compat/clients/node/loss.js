// Kills the leader while a writer and a lease are active and a watch is connected to it.
'use strict';

const assert = require('node:assert/strict');
const { AsyncQueue, clientOf } = require('./fixture');

const NUMBERS = 30;
// The timeout of one attempt, in milliseconds.
const ATTEMPT_TIMEOUT = 1500;

async function leaderDies(fixture) {
  const first = await fixture.leader();
  const { leader, raftTerm } = (await fixture.statuses())[first];
  const deadline = call => (call.isStream ? {} : { deadline: Date.now() + ATTEMPT_TIMEOUT });
  const c = clientOf(fixture.endpoints, { defaultCallOptions: deadline });
  await c.put('loss/number').value(-1);
  const lease = c.lease(20);
  await lease.put('loss/leased').value('1');
  const leaseId = await lease.grant();

  const { streamer, watcher } = await watchAt(fixture, leader);
  const numbers = new AsyncQueue();
  watcher.on('put', kv => numbers.push(kv));
  const members = [];
  watcher.on('connected', created => members.push(created.header.member_id));

  const write = async () => {
    for (let number = 0; number < NUMBERS; number++) {
      if (number === NUMBERS / 3) {
        process.kill(fixture.pids[first], 'SIGKILL');
      }
      assert.equal(await retry(() => count(c, number)), number, 'the number that an earlier attempt wrote');
    }
  };
  const writing = write();
  // Every number must arrive once, in order, because the client resumes the watch.
  let expected = 0;
  let revision = 0n;
  while (expected < NUMBERS) {
    const kv = await numbers.next();
    assert.ok(BigInt(kv.mod_revision) > revision, `revision ${kv.mod_revision} after ${revision}`);
    revision = BigInt(kv.mod_revision);
    assert.equal(Number(kv.value), expected, 'the watched number');
    expected += 1;
  }
  await writing;
  assert.ok(members.length > 0 && members.at(-1) !== leader, 'the watch went to another member');
  const status = await retry(() => c.maintenance.status());
  assert.ok(status.leader !== leader && Number(status.raftTerm) > Number(raftTerm), 'the leader has changed');
  // The lease and its key survive the leader change.
  const left = await retry(() => c.leaseClient.leaseTimeToLive({ ID: leaseId, keys: true }));
  assert.equal(left.keys.map(String).join(), 'loss/leased');
  await retry(() => lease.keepaliveOnce());
  await retry(() => lease.revoke());
  assert.equal(await retry(() => c.get('loss/leased').exists()), false);
  streamer.close();
  c.close();
}

// Creates clients until one connects its watch to this member. A client may pick any endpoint.
async function watchAt(fixture, member) {
  for (;;) {
    const streamer = clientOf(fixture.endpoints);
    const watcher = streamer.watch().key('loss/number').watcher();
    const created = await new Promise(resolve => watcher.once('connected', resolve));
    if (created.header.member_id === member) {
      return { streamer, watcher };
    }
    await watcher.cancel();
    streamer.close();
  }
}

// Writes the number if the key holds its predecessor. An attempt whose response was lost may have been applied, or
// be applied later. The comparison makes the duplicate a no-op.
async function count(client, number) {
  const answer = await client
    .if('loss/number', 'Value', '==', number - 1)
    .then(client.put('loss/number').value(number))
    .else(client.get('loss/number'))
    .commit();
  return answer.succeeded ? number : Number(answer.responses[0].response_range.kvs[0].value);
}

// Retries until the attempt succeeds.
async function retry(attempt) {
  for (;;) {
    try {
      return await attempt();
    } catch {
      await new Promise(resolve => setImmediate(resolve));
    }
  }
}

module.exports = { leaderDies };
