// How the tab's own samples join those that the members have recorded.

import assert from "node:assert/strict";
import { test } from "node:test";
import { monitor, record, stateOf } from "../src/cluster/monitor.js";
import { fromRecord, join } from "../src/cluster/samples.js";

/** @param {number} time @param {number} seconds @param {number} reads */
const sample = (time, seconds, reads) => fromRecord({ time, seconds, rates: { reads, request_p99: reads } });

/** @param {number} first @param {number} length */
const eachSecond = (first, length) => Array.from({ length }, (_, index) => sample(first + index, 1, 2));

/** @param {number} time By the member's clock. @param {Int64} [lag] */
function survey(time, lag) {
  /** @type {Member} */
  const member = {
    id: "1",
    name: "m1",
    state: "FOLLOWER",
    lag,
    rates: { reads: 3 },
    observation: { counters: { time } },
  };
  record({ header: { member_id: "1" }, members: [member, { ...member, id: "2" }], diagnosis: {} });
  return member;
}

test("a short chart has the tab's samples, and recorded ones where the tab has too few", () => {
  const joined = join([sample(15, 15, 1), sample(30, 15, 1)], eachSecond(12, 21), 300);
  assert.deepEqual(joined, [sample(15, 15, 1), ...eachSecond(16, 17)]);
});

test("a long chart has the recorded samples, and the mean of the tab's samples after them", () => {
  const live = [sample(239, 1, 9), sample(241, 1, 100), sample(244, 3, 0)];
  assert.deepEqual(join([sample(240, 240, 1)], live, 86_400), [
    sample(240, 240, 1),
    { ...sample(244, 4, 25), request: 100 },
  ]);
});

test("samples follow the member's clock, and leave a gap after a pause or when it is set back", () => {
  for (const time of [1000, 1001, 1003, 1100, 1101, 1050, 1051]) survey(time);
  assert.deepEqual(
    monitor.samples.map(({ time, seconds, reads }) => [time, seconds, reads]),
    [
      [1001, 1, 6],
      [1003, 2, 6],
      [1051, 1, 6],
    ],
  );
});

test("a member is catching up from a large lag until a small one", () => {
  const labels = ["800", "8000", "800", "40"].map((lag) => stateOf(survey(2000, lag)).label);
  assert.deepEqual(labels, ["Follower", "Catching up", "Catching up", "Follower"]);
});
