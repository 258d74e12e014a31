// The fixture and assertions shared by all parts.
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const { Etcd3 } = require('etcd3');

function listed(name) {
  return (process.env[name] ?? '').split(',').filter(one => one !== '');
}

class Fixture {
  static fromEnvironment() {
    const fixture = new Fixture();
    fixture.endpoints = listed('COMPAT_ENDPOINTS');
    fixture.pids = listed('COMPAT_PIDS').map(Number);
    assert.equal(fixture.endpoints.length, 3, 'see compat/clients/README.md');
    assert.equal(fixture.pids.length, 3, 'see compat/clients/README.md');
    fixture.client = clientOf(fixture.endpoints);
    return fixture;
  }

  // Waits until every member has applied all acknowledged writes. The client may use any member, so watches and
  // serializable reads could otherwise be stale.
  async settle() {
    for (const endpoint of this.endpoints) {
      const single = clientOf([endpoint]);
      await single.get('settled').exec();
      single.close();
    }
  }

  // Returns each member's status, in endpoint order.
  async statuses() {
    const all = [];
    for (const endpoint of this.endpoints) {
      const single = clientOf([endpoint]);
      all.push(await single.maintenance.status());
      single.close();
    }
    return all;
  }

  // Returns the index of the member that reports itself as leader.
  async leader() {
    for (;;) {
      const index = (await this.statuses()).findIndex(status => status.leader === status.header.member_id);
      if (index >= 0) {
        return index;
      }
    }
  }
}

// A client of these endpoints; each call goes to any one of them.
function clientOf(endpoints, options = {}) {
  // The library would send an IP address as the server's name, and Node refuses that.
  const hosts = endpoints.map(endpoint => endpoint.replace('127.0.0.1', 'localhost'));
  return new Etcd3({ hosts, credentials: certificates(), ...options });
}

// An endpoint as members advertise it.
function urlOf(endpoint) {
  return endpoint.includes('://') ? endpoint : `http://${endpoint}`;
}

// Returns undefined without TLS.
function certificates() {
  const { COMPAT_CACERT, COMPAT_CERT, COMPAT_KEY } = process.env;
  if (COMPAT_CACERT === undefined) {
    return undefined;
  }
  const [rootCertificate, certChain, privateKey] = [COMPAT_CACERT, COMPAT_CERT, COMPAT_KEY].map(path => fs.readFileSync(path));
  return { rootCertificate, certChain, privateKey };
}

// Fails the part unless the call fails with this message and error class.
async function refused(call, kind, message) {
  let answer;
  try {
    answer = await call;
  } catch (error) {
    assert.ok(error.message.includes(message), `the error is "${error.message}" and should be "${message}"`);
    assert.equal(error.constructor.name, kind.name, `the class of "${error.message}"`);
    return;
  }
  assert.fail(`expected the error "${message}", got ${JSON.stringify(answer)}`);
}

// A FIFO queue whose items can be awaited.
class AsyncQueue {
  constructor() {
    this.queue = [];
    this.waiting = null;
  }

  push(one) {
    this.queue.push(one);
    this.waiting?.();
  }

  async next() {
    while (this.queue.length === 0) {
      await new Promise(resolve => (this.waiting = resolve));
    }
    return this.queue.shift();
  }

  async take(count) {
    const taken = [];
    while (taken.length < count) {
      taken.push(await this.next());
    }
    return taken;
  }
}

module.exports = { AsyncQueue, Fixture, clientOf, refused, urlOf };
