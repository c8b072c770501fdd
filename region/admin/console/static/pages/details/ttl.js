// Shows a table's TTL, and turns it on and off.
import { dynamodb } from "../../lib/api.js";
import { useLoad } from "../../lib/load.js";
import { html, useRef, useState } from "../../lib/preact.js";
import { confirm, Dialog, ErrorNotice, Facts, Notice, Panel, toast, useAction } from "../../lib/ui.js";
import { Form, Input } from "../tables/controls.js";
import { changeTable, otherRegionsNote } from "./change.js";
import { Names, Status } from "./format.js";
import { strongExtensionsTag, tagValue } from "./tag-settings.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {{TimeToLiveStatus: string, AttributeName?: string}} Description it has an attribute unless TTL is off or being turned off
 */

/** @param {{table: Table, reload: () => void, onClose: () => void}} props */
function EnableDialog({ table, reload, onClose }) {
  const [attribute, setAttribute] = useState("");
  const enable = useAction(async () => {
    await changeTable(table, "UpdateTimeToLive", {
      TimeToLiveSpecification: { Enabled: true, AttributeName: attribute },
    });
    toast(`Turned on TTL for ${table.TableName}.`);
    reload();
    onClose();
  });
  return html`<${Dialog} title="Turn on TTL?" onClose=${onClose}>
    <${Form} action="Turn on" danger submit=${enable} onCancel=${onClose}>
      <${Input} label="TTL attribute" hint="A number: the item's expiry time, in seconds since 1970" required autofocus
        value=${attribute} onValue=${setAttribute} />
      <${Notice} tone="warn">
        Items whose time has already passed are deleted within seconds, and turning TTL off does not bring them back.${" "}
        ${otherRegionsNote(table)}
      <//>
    <//>
  <//>`;
}

/** @param {{table: Table, tags?: import("./tags.js").Tag[]}} props without tags, the server decides whether TTL is allowed */
export function TimeToLive({ table, tags }) {
  const [enabling, setEnabling] = useState(false);
  const settled = useRef(true);
  const load = useLoad(
    async (signal) => {
      /** @type {{TimeToLiveDescription: Description}} */
      const { TimeToLiveDescription: ttl } = await dynamodb(
        "DescribeTimeToLive",
        { TableName: table.TableName },
        { signal },
      );
      settled.current = ["ENABLED", "DISABLED"].includes(ttl.TimeToLiveStatus);
      return ttl;
    },
    [table.TableName],
    { refresh: settled.current ? 5000 : 1000 },
  );
  const attribute = load.data?.AttributeName;
  const disable = useAction(async () => {
    const body = `Items of ${table.TableName} stop expiring, and stay until you delete them. ${otherRegionsNote(table)}`;
    if (!(await confirm({ title: "Turn off TTL?", body, action: "Turn off" }))) return;
    const input = { TimeToLiveSpecification: { Enabled: false, AttributeName: attribute } };
    await changeTable(table, "UpdateTimeToLive", input).finally(load.reload);
    toast(`Turned off TTL for ${table.TableName}.`);
  });

  const needsTag = table.MultiRegionConsistency === "STRONG" && tags && !tagValue(tags, strongExtensionsTag);
  const toggle = () => (attribute ? disable.run() : setEnabling(true));
  const action =
    load.data &&
    html`<button type="button" disabled=${needsTag && !attribute} onClick=${toggle}>Turn ${attribute ? "off" : "on"} TTL</button>`;
  /** @param {Description} ttl */
  const show = (ttl) => {
    const rows = [
      ["Status", html`<${Status} status=${ttl.TimeToLiveStatus} />`],
      ...(attribute ? [["Attribute", html`<${Names} names=${[attribute]} />`]] : []),
    ];
    return html`${
      ttl.TimeToLiveStatus === "DISABLED"
        ? html`<p class="muted">Items do not expire.${needsTag && ` Strong tables do not support TTL without the tag ${strongExtensionsTag}.`}</p>`
        : html`<${Facts} rows=${rows} />`
    }
      <${ErrorNotice} error=${disable.error} />`;
  };
  return html`<${Panel} title="Time to live" actions=${action} load=${load}>${show}<//>
    ${enabling && html`<${EnableDialog} table=${table} reload=${load.reload} onClose=${() => setEnabling(false)} />`}`;
}
