// Leases: grant, renewal, inspection, expiry, revocation and loss.
'use strict';

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { EtcdLeaseInvalidError, GRPCFailedPreconditionError } = require('etcd3');
const { events } = require('./watch');
const { AsyncQueue, refused } = require('./fixture');

async function leases({ client: c }) {
  const granted = await c.leaseClient.leaseGrant({ TTL: 20, ID: '4711' });
  assert.deepEqual([granted.ID, granted.TTL], ['4711', '20']);
  const again = c.leaseClient.leaseGrant({ TTL: 20, ID: '4711' });
  await refused(again, GRPCFailedPreconditionError, 'FAILED_PRECONDITION: etcdserver: lease already exists');
  await c.leaseClient.leaseRevoke({ ID: '4711' });

  const gone = await c.watch().prefix('lease/').only('delete').create();
  const seen = events(gone);
  const responses = [];
  gone.on('data', response => responses.push(response));
  const kept = c.lease(5);
  const renewals = new AsyncQueue();
  kept.on('keepaliveSucceeded', renewal => renewals.push(renewal));
  const shortLease = c.lease(3, { autoKeepAlive: false });
  await shortLease.put('lease/b').value('1');
  await shortLease.put('lease/a').value('1');
  await kept.put('lease/kept').value('1');
  const id = await kept.grant();
  assert.equal((await c.get('lease/kept').exec()).kvs[0].lease, id);

  // The client renews automatically: immediately, then every third of the TTL.
  for (const renewal of await renewals.take(2)) {
    assert.deepEqual([renewal.ID, renewal.TTL], [id, '5']);
  }
  // The unrenewed lease expires. Both keys are deleted in one revision, in key order.
  assert.deepEqual(await seen.take(2), ['Delete lease/a', 'Delete lease/b']);
  const deletions = responses.filter(response => response.events.length > 0);
  assert.deepEqual(deletions.map(response => response.events.length), [2]);
  const ended = await c.leaseClient.leaseTimeToLive({ ID: await shortLease.grant(), keys: true });
  assert.deepEqual([ended.TTL, ended.keys.length], ['-1', 0]);
  await refused(shortLease.keepaliveOnce(), EtcdLeaseInvalidError, 'is expired or revoked');

  const left = await c.leaseClient.leaseTimeToLive({ ID: id, keys: true });
  assert.equal(left.grantedTTL, '5');
  assert.ok(Number(left.TTL) >= 0 && Number(left.TTL) <= 5, `remaining TTL: ${left.TTL}`);
  assert.deepEqual(left.keys.map(String), ['lease/kept']);
  assert.equal((await kept.keepaliveOnce()).TTL, '5');
  const { leases: listed } = await c.leaseClient.leaseLeases();
  assert.ok(listed.some(lease => lease.ID === id), 'the list holds the lease');

  // A put without a lease detaches the key, unless ignoreLease is set.
  await kept.put('lease/free').value('1');
  await c.put('lease/free').value('2');
  await c.put('lease/kept').value('2').ignoreLease();
  await kept.revoke();
  assert.deepEqual(await seen.take(1), ['Delete lease/kept']);
  assert.equal(await c.get('lease/free'), '2');

  // The client detects the revocation of a lease that it is renewing.
  const lost = c.lease(3);
  const received = once(lost, 'lost');
  await c.leaseClient.leaseRevoke({ ID: await lost.grant() });
  const [error] = await received;
  assert.ok(error instanceof EtcdLeaseInvalidError, String(error));
  await gone.cancel();
}

module.exports = { leases };
