// Keeps this tab's token, and tells when its session ends. The token is never a cookie, so no other site can use it.
//
// A member cannot revoke a token, and a duplicated tab has a copy of it. All tabs with a login therefore share a random
// id in localStorage. Logging out removes the id, and a tab whose own id differs from it never sends its token again.

const TOKEN = "quorate-token";
const ID = "quorate-session";

const ends = new EventTarget();

/** Whether this tab had a login, and some tab has logged out since. */
const isLoggedOut = () => ![null, localStorage.getItem(ID)].includes(sessionStorage.getItem(ID));

export const currentToken = () => (isLoggedOut() ? null : sessionStorage.getItem(TOKEN));

/** @param {string} [token] Absent while the login waits for a quorum. */
export function beginSession(token) {
  // crypto.randomUUID is absent on plain HTTP.
  const id = localStorage.getItem(ID) ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
  localStorage.setItem(ID, id);
  sessionStorage.setItem(ID, id);
  if (token) sessionStorage.setItem(TOKEN, token);
  else sessionStorage.removeItem(TOKEN);
}

/** Ends the session of this tab alone. */
export function endSession() {
  sessionStorage.removeItem(TOKEN);
  ends.dispatchEvent(new Event("end"));
}

/** @param {() => void} listener */
export const onSessionEnd = (listener) => ends.addEventListener("end", listener);

/** Reloads the page, so that nothing of the user's remains in memory. A member that hangs delays only that. */
function leave() {
  endSession();
  location.reload();
}

/** Ends the sessions of all tabs. */
export function logOut() {
  localStorage.removeItem(ID);
  leave();
}

/** Makes this tab follow a logout in another one, including one that happened before this page was loaded. */
export function followLogouts() {
  if (isLoggedOut()) sessionStorage.clear();
  const check = () => isLoggedOut() && leave();
  // A frozen or cached page may miss the first of these events.
  for (const type of ["storage", "visibilitychange", "pageshow"]) addEventListener(type, check);
}
