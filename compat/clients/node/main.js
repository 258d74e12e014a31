// Tests Node's etcd3 against three members.
//
// Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold
// for etcd and for any compatible server.
'use strict';

const { Fixture } = require('./fixture');
const { passwords } = require('./auth');
const { campaigns, locks, softwareTransactions } = require('./concurrency');
const { compaction, keys, namespaces, ranges, refusals, transactions } = require('./kv');
const { leases } = require('./lease');
const { leaderDies } = require('./loss');
const { members } = require('./maintenance');
const { history, live, refusedWatch } = require('./watch');

// How long one part may take, in milliseconds; the longest needs about five seconds.
const PART_TIMEOUT = 40_000;
// The exit code when all failures are timeouts.
const EXIT_TIMEOUT = 75;

const PARTS = [
  ['auth', passwords],
  ['kv', keys],
  ['ranges', ranges],
  ['txn', transactions],
  ['refusals', refusals],
  ['compaction', compaction],
  ['namespace', namespaces],
  ['watch', live],
  ['watch-history', history],
  ['watch-refused', refusedWatch],
  ['lease', leases],
  ['mutex', locks],
  ['campaign', campaigns],
  ['stm', softwareTransactions],
  ['maintenance', members],
  ['loss', leaderDies], // kills a member, so it must run last
];

async function main() {
  const fixture = Fixture.fromEnvironment();
  let [failed, timedOut] = [0, 0];
  for (const [name, part] of PARTS) {
    const started = Date.now();
    let timer;
    const timeout = new Promise((_, reject) => {
      timer = setTimeout(() => {
        timedOut += 1;
        reject(new Error(`timed out after ${PART_TIMEOUT} ms`));
      }, PART_TIMEOUT);
    });
    try {
      await Promise.race([part(fixture), timeout]);
      console.log(`ok ${name} (${Date.now() - started} ms)`);
    } catch (error) {
      failed += 1;
      console.log(`FAILED ${name}: ${error.stack ?? error}`);
    } finally {
      clearTimeout(timer);
    }
  }
  fixture.client.close();
  if (failed > 0) {
    console.log(`${failed} of ${PARTS.length} parts failed, ${timedOut} of them timed out`);
  }
  // Tasks left by a failed part must not keep the process alive.
  process.exit(failed === 0 ? 0 : failed === timedOut ? EXIT_TIMEOUT : 1);
}

main();
