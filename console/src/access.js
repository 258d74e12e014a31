// The page of users and roles. It is read-only. A user without the role root sees only itself and its roles.

import { monitor } from "./cluster/monitor.js";
import { call, isDenied, loadEach } from "./lib/api.js";
import { decode, prefixEnd, visible } from "./lib/bytes.js";
import { h, show } from "./lib/dom.js";
import { keyLink, prefixLink, rangeLink } from "./lib/route.js";
import { badge, card, empty, heading, keyName, loading, notice, pageOf, table } from "./lib/widgets.js";

const ROWS_PER_PAGE = 25;

/** @param {string} name @param {AbortSignal} signal */
const rolesOf = async (name, signal) => (await call("auth/user/get", { name }, signal)).roles ?? [];

/** @param {string} role @param {AbortSignal} signal @returns {Promise<Permission[]>} */
async function permissionsOf(role, signal) {
  // The role root has all permissions, and need not exist.
  if (role === "root") return [{ permType: "READWRITE", range_end: btoa("\0") }];
  return (await call("auth/role/get", { role }, signal)).perm ?? [];
}

/** The permissions of the current user to read. @param {AbortSignal} signal */
export async function ownReadPermissions(signal) {
  const roles = await rolesOf(monitor.survey?.user ?? "", signal);
  const permissions = await loadEach(roles, (role) => permissionsOf(role, signal));
  return permissions.flat().filter(({ permType }) => permType !== "WRITE");
}

/** The keys of a permission, as a link and its kind. @param {Permission} permission */
export function scope(permission) {
  const [key, end] = [decode(permission.key), decode(permission.range_end)];
  if (!end) return [h("a", { href: keyLink(key) }, keyName(key)), h("span.muted", "key")];
  if (key <= "\0" && end === "\0") return [h("a", { href: prefixLink("") }, "All keys")];
  if (end === prefixEnd(key)) return [h("a", { href: prefixLink(key) }, keyName(key)), h("span.muted", "prefix")];
  const limit = end === "\0" ? ["and all after it"] : ["up to ", keyName(end)];
  return [h("a", { href: rangeLink(key, end) }, keyName(key)), h("span.muted", limit)];
}

/** @param {Permission} permission */
function permissionLine(permission) {
  const type = permission.permType ?? "READ";
  return h("div.row.permission", badge(type === "READ" ? "good" : "info", type.toLowerCase()), scope(permission));
}

/** @param {string} user @param {AbortSignal} signal */
async function listAll(user, signal) {
  try {
    const { users = [] } = await call("auth/user/list", {}, signal);
    const { roles = [] } = await call("auth/role/list", {}, signal);
    return { users, roles, isFiltered: false };
  } catch (error) {
    if (!isDenied(error)) throw error;
    return { users: [user], roles: await rolesOf(user, signal), isFiltered: true };
  }
}

/** @param {import("./lib/route.js").View} view */
export async function accessPage({ root, signal }) {
  const title = heading("Users and roles", [
    "Change them with ",
    h("code", "etcdctl user"),
    " and ",
    h("code", "etcdctl role"),
    ".",
  ]);
  show(root, title, loading());
  const self = monitor.survey?.user ?? "";
  const all = await listAll(self, signal);
  const users = pageOf(all.users, ROWS_PER_PAGE, "user", "users");
  const roles = pageOf(all.roles, ROWS_PER_PAGE, "role", "roles");
  const none = () => h("span.muted", "none");

  const userRows = await loadEach(users.items, async (name) => {
    const badges = (await rolesOf(name, signal)).map((role) => badge("", visible(role)));
    return [
      [h("strong", visible(name)), name === self && h("span.muted", " (you)")],
      badges.length ? h("div.row", badges) : none(),
    ];
  });
  const roleRows = await loadEach(roles.items, async (role) => {
    const lines = (await permissionsOf(role, signal)).map(permissionLine);
    return [h("strong", visible(role)), lines.length ? lines : none()];
  });
  const noUsers = empty("user", "No users", "Add one with ", h("code", "etcdctl user add NAME"), ".");
  const noRoles = empty("key", "No roles", "Add one with ", h("code", "etcdctl role add NAME"), ".");
  root.lastChild?.replaceWith(
    h(
      "div.page",
      !self && notice("warn", "Authentication is off. Every client may read and write all keys."),
      all.isFiltered && notice("info", "Only your own user and roles are shown. The full lists need the role root."),
      h(
        "div.columns.top",
        card("Users", "", userRows.length ? [table(["User", "Roles"], userRows), users.footer] : noUsers),
        card("Roles", "", roleRows.length ? [table(["Role", "Permissions"], roleRows), roles.footer] : noRoles),
      ),
    ),
  );
}
