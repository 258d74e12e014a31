// The events between surveys. A real election or catch-up is often over before the next survey.

import assert from "node:assert/strict";
import { test } from "node:test";
import { monitor, record } from "../src/cluster/monitor.js";

/** @param {Int64} term @param {Member["state"][]} states @param {Int64} [lag] Of the first member. */
function survey(term, states, lag) {
  const members = states.map((state, index) => ({
    id: `${index}`,
    name: `m${index + 1}`,
    state,
    lag: index === 0 ? lag : undefined,
    observation: state && { term, applied: "9000" },
  }));
  const leader = members.find(({ state }) => state === "LEADER")?.name;
  record({ members, diagnosis: { leader, quorum: 2, available: states.filter(Boolean).length } });
}

test("each step of a failover and a catch-up is one event", () => {
  survey("2", ["LEADER", "FOLLOWER", "FOLLOWER"]);
  survey("2", [undefined, "NO_LEADER", "NO_LEADER"]);
  survey("3", [undefined, "LEADER", "FOLLOWER"]);
  survey("3", ["NO_LEADER", "LEADER", "FOLLOWER"], "8000");
  survey("3", ["FOLLOWER", "LEADER", "FOLLOWER"], "3000");
  survey("3", ["FOLLOWER", "LEADER", "FOLLOWER"], "2");
  survey("3", ["FOLLOWER", "LEADER", "FOLLOWER"], "40");
  survey("3", [undefined, "NO_LEADER", undefined]);
  assert.deepEqual(monitor.events.map(({ text }) => text).reverse(), [
    "m1 is unreachable",
    "There is no leader; an election is in progress",
    "m2 is elected leader in term 3",
    "m1 is reachable again",
    "m1 is catching up, 8,000 entries behind",
    "m1 has caught up at index 9,000",
    "m1 is unreachable",
    "m3 is unreachable",
    "The quorum is lost",
  ]);
});
