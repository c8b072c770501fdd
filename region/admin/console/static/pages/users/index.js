// The list of users, or one user.
import { config, iam } from "../../lib/api.js";
import { count, plural, time } from "../../lib/format.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef, useState } from "../../lib/preact.js";
import { repeatable } from "../../lib/repeat.js";
import { navigate, userHref } from "../../lib/route.js";
import { Badge, DataTable, Dialog, ManualLink, Notice, Panel, useAction } from "../../lib/ui.js";
import { Form, Input } from "../tables/controls.js";
import { getUser, hasCode, listUsers, ownName, refreshed } from "./iam.js";
import { TurnedOff, UserPage } from "./user.js";

/** @typedef {import("./iam.js").User} User */

/** @type {import("../../lib/ui.js").Column<User>[]} */
const columns = [
  { title: "Name", cell: (user) => html`<a class="tables-name" href=${userHref(user.name)}>${user.name}</a>` },
  { title: "Path", cell: (user) => html`<span class="users-text">${user.path}</span>` },
  { title: "Defined in", cell: (user) => (user.inFile ? html`<${Badge}>Credentials file<//>` : "IAM API") },
  { title: "Created", cell: (user) => (user.inFile ? "–" : time(user.created)) },
];

/** @param {{users: User[]}} props */
function UserList({ users }) {
  const [filter, setFilter] = useState("");
  const wanted = filter.trim().toLowerCase();
  const rows = users.filter((user) => (user.path + user.name).toLowerCase().includes(wanted));
  const total = plural(users.length, "user");
  return html`<div class="stack">
    <div class="tables-filter">
      <${Input} label="Filter by name or path" type="search" value=${filter} onValue=${setFilter} />
      <span class="muted" role="status">${wanted ? `${count(rows.length)} of ${total}` : total}</span>
    </div>
    <${DataTable} key=${wanted} label="Users" columns=${columns} rows=${rows} rowKey="name" pageSize=${50}
      empty=${wanted ? "No name or path contains this text. Change or clear the filter." : "No users yet."} />
  </div>`;
}

/** @param {{onClose: () => void}} props */
function CreateUser({ onClose }) {
  const [name, setName] = useState("");
  const [path, setPath] = useState("/");
  const create = useAction(async () => {
    await repeatable(
      ["CreateUser", name, path],
      () => iam("CreateUser", { UserName: name, Path: path }),
      (_, since) =>
        getUser(name).then((user) => !user.inFile && user.path === path && Date.parse(user.created) >= since),
    );
    navigate(userHref(name));
  });
  const nameHint = "Up to 64 letters, digits or characters of _+=,.@-";
  const pathHint = "Part of the user's ARN. It begins and ends with a slash.";
  return html`<${Dialog} title="Create a user" onClose=${onClose}>
    <${Form} action="Create" submit=${create} onCancel=${onClose}>
      <${Input} label="Name" required pattern=${"[\\w+=,.@\\-]{1,64}"} title=${nameHint} hint=${nameHint} value=${name} onValue=${setName} />
      <${Input} label="Path" required pattern=${"/([!-~]+/)?"} title=${pathHint} hint=${pathHint} value=${path} onValue=${setPath} />
    <//>
  <//>`;
}

function AllUsers() {
  // A long list is not refreshed by itself, because it takes one audited request for each 1,000 users.
  const long = useRef(false);
  const users = useLoad(listUsers, [], long.current ? {} : refreshed);
  long.current = (users.data?.length ?? 0) > 1000;
  const [creating, setCreating] = useState(false);
  if (hasCode(users.error, "InvalidAction")) return html`<${TurnedOff} error=${users.error} />`;
  const actions = html`<button type="button" onClick=${users.reload}>Refresh</button>
    <button type="button" class="primary" onClick=${() => setCreating(true)}>Create user</button>`;
  const own = hasCode(users.error, "AccessDenied") && ownName();
  return html`<div class="stack">
    ${
      !config.signIn &&
      html`<${Notice}>This node accepts any credentials. Policies apply only with --enforce-iam, to the keys that it
        has issued.${" "}
        <${ManualLink} page="operate/iam.md">About users and keys<//><//>`
    }
    <${Panel} title="Users in ${config.region}" actions=${actions} load=${users}>
      ${(/** @type {User[]} */ all) => html`<${UserList} users=${all} />`}
    <//>
    ${own && html`<p>Your policies may still let you manage <a href=${userHref(own)}>your own keys</a>.</p>`}
    ${creating && html`<${CreateUser} onClose=${() => setCreating(false)} />`}
  </div>`;
}

/** @param {{name?: string}} props */
export default function Users({ name }) {
  return name === undefined ? html`<${AllUsers} />` : html`<${UserPage} name=${name} />`;
}
