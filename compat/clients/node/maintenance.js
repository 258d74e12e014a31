// Member list, status, hashes, alarms and leadership transfer.
'use strict';

const assert = require('node:assert/strict');
const { GRPCFailedPreconditionError } = require('etcd3');
const { clientOf, refused, urlOf } = require('./fixture');

async function members(fixture) {
  const c = fixture.client;
  const { revision } = (await c.put('maintenance/a').value('1').exec()).header;
  const list = (await c.cluster.memberList({})).members;
  assert.deepEqual(list.flatMap(one => one.clientURLs).sort(), fixture.endpoints.map(urlOf).sort());
  assert.deepEqual(list.map(one => one.name).sort(), ['m1', 'm2', 'm3']);
  assert.ok(list.every(one => !one.isLearner && one.peerURLs.length === 1));
  await fixture.settle();
  const statuses = await fixture.statuses();
  for (const status of statuses) {
    assert.ok(status.version !== '' && Number(status.dbSize) > 0 && Number(status.raftTerm) > 0, JSON.stringify(status));
    assert.ok(Number(status.raftIndex) > 0 && Number(status.header.revision) >= Number(revision), JSON.stringify(status));
  }
  assert.equal(new Set(statuses.map(status => status.leader)).size, 1, 'all members report the same leader');
  assert.deepEqual(statuses.map(status => status.header.member_id).sort(), list.map(one => one.ID).sort());
  assert.ok((await c.maintenance.hash()).hash > 0);
  assert.deepEqual((await c.maintenance.alarm({ action: 'Get' })).alarms, []);

  // Only the leader accepts MoveLeader, and the target becomes leader.
  const old = await fixture.leader();
  const next = (old + 1) % fixture.endpoints.length;
  const targetID = statuses[next].header.member_id;
  const follower = clientOf([fixture.endpoints[next]]);
  const leading = clientOf([fixture.endpoints[old]]);
  await refused(follower.maintenance.moveLeader({ targetID }), GRPCFailedPreconditionError, 'FAILED_PRECONDITION: etcdserver: not leader');
  await leading.maintenance.moveLeader({ targetID });
  assert.equal(await fixture.leader(), next);
  follower.close();
  leading.close();
  await c.put('maintenance/a').value('2');
}

module.exports = { members };
