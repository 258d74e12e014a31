// Enables authentication, works as a user who may access one prefix, and disables it again.
'use strict';

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { EtcdAuthenticationFailedError, EtcdPermissionDeniedError, Range } = require('etcd3');
const { clientOf, refused } = require('./fixture');

async function passwords(fixture) {
  const first = fixture.endpoints.slice(0, 1);
  const logIn = (username, password) => clientOf(first, { auth: { username, password } });
  const admin = clientOf(first);
  for (const name of ['root', 'alice']) {
    await admin.user(name).create('secret');
    await admin.role(name).create();
    await admin.user(name).addRole(name);
  }
  await admin.role('alice').grant({ permission: 'Readwrite', range: Range.prefix('auth/') });
  await admin.auth.authEnable();

  const [wrong, alice, root] = [logIn('alice', 'wrong'), logIn('alice', 'secret'), logIn('root', 'secret')];
  await refused(wrong.get('auth/a').exec(), EtcdAuthenticationFailedError, 'invalid user ID or password');
  await refused(alice.put('other').value('1').exec(), EtcdPermissionDeniedError, 'etcdserver: permission denied');
  const watcher = await alice.watch().key('auth/a').create();
  const [[seen]] = await Promise.all([once(watcher, 'put'), alice.put('auth/a').value('1').exec()]);
  assert.equal(seen.value.toString(), '1');
  await watcher.cancel();
  // Setting the password revokes the token, so the client has to log in again.
  await root.user('alice').setPassword('secret');
  await alice.delete().key('auth/a').exec();

  await root.auth.authDisable();
  [admin, wrong, alice, root].forEach(client => client.close());
  await fixture.settle();
}

module.exports = { passwords };
