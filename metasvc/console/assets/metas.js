// The meta servers, as `meta_members` lists them, with their problems.

import { el } from "./dom.js";
import { plural } from "./format.js";
import { metaState } from "./leaderless.js";
import { wrap } from "./names.js";
import { problemList } from "./problems.js";
import { pending, table } from "./widgets.js";

function quorum(members) {
  const voters = members.filter((m) => m.vote), alive = voters.filter((m) => m.state === "alive").length, needed = Math.floor(voters.length / 2) + 1;
  return el("p", null, `Alive: ${alive} of ${plural(voters.length, "voting member")}; a leader needs ${needed}. `,
    alive > needed ? `The group survives the loss of ${alive - needed}.` : el("span.t-ill", null, "The group does not survive the loss of a member."));
}

function group(o, v, again) {
  const role = (m) => (m.address === v.leader ? "leader" : m.vote ? "follower" : "not voting yet");
  return [quorum(v.members),
    table("metas", "meta servers", [
      { name: "Meta server", named: true, value: (m) => m.address, cell: (m) => wrap(m.address) },
      { name: "Role", value: role },
      { name: "State", value: (m) => m.state, cell: metaState },
    ], v.members, { keyOf: (m) => m.address, again }),
    el("p.quiet.note", null, `The leader runs Pegasus ${o.version}, and the cluster version is ${o.cluster_version}. The cluster state has revision ${o.revision}, and the function level is ${o.level}.`),
    problemList({ ...o, problems: o.problems?.filter((p) => v.members.some((m) => m.address === p.server)) }, again)];
}

export const metas = {
  title: "Metas", cluster: true,
  needs: () => "/api/v1/metas",
  draw: (s, _, again) => [el("h1", null, "Meta servers"), s.page?.members ? group(s.overview, s.page, again) : pending(s)],
};
