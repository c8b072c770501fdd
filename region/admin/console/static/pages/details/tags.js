// Lists a table's tags, and adds, changes and removes them.
import { config, dynamodb, loadConfig } from "../../lib/api.js";
import { showInvisible } from "../../lib/invisible.js";
import { useLoad } from "../../lib/load.js";
import { html, useState } from "../../lib/preact.js";
import { confirm, DataTable, Dialog, ErrorNotice, ManualLink, Notice, Panel, toast, useAction } from "../../lib/ui.js";
import { Form, Input, Select } from "../tables/controls.js";
import { changeTable, otherRegionsNote, remainingRegions } from "./change.js";
import {
  countersTag,
  merges,
  risksOf,
  settings,
  strongExtensionsTag,
  tagValue,
  words,
  writeRegionsTag,
} from "./tag-settings.js";

/**
 * @typedef {import("../../lib/types.js").TableDescription} Table
 * @typedef {{Key: string, Value: string}} Tag
 */

/**
 * @param {string} arn
 * @param {AbortSignal} [signal]
 */
export async function listTags(arn, signal) {
  /** @type {Tag[]} */
  const tags = [];
  /** @type {string|undefined} */
  let token;
  do {
    /** @type {{Tags?: Tag[], NextToken?: string}} */
    const page = await dynamodb("ListTagsOfResource", { ResourceArn: arn, NextToken: token }, { signal });
    tags.push(...(page.Tags ?? []));
    token = page.NextToken;
  } while (token);
  return tags.sort((a, b) => a.Key.localeCompare(b.Key));
}

/** Says which replicas a change of a tag reaches, or returns "". @param {Table} table @param {string} key */
function reachOf(table, key) {
  if (settings.get(key)?.shared) return otherRegionsNote(table);
  if (key === strongExtensionsTag && table.MultiRegionConsistency === "STRONG") return otherRegionsNote(table);
  return remainingRegions(table).length > 0 ? `This applies only to the table in ${config.region}.` : "";
}

/**
 * Sets a tag, or removes it if after is undefined. Returns false if the user declines.
 * @param {Table} table
 * @param {string} key
 * @param {{shown?: string, after?: string}} values shown is the value that the user has seen
 */
async function changeTag(table, key, { shown, after }) {
  // The list on the page may be old, and the risks depend on the current values.
  const tags = await listTags(table.TableArn);
  const before = tagValue(tags, key);
  const name = showInvisible(key);
  const removes = after === undefined;
  const risks = risksOf({ table, tags, key, before, after });
  if (before !== shown && before !== undefined && before !== after) {
    risks.unshift(`The tag currently has the value "${showInvisible(before)}".`);
  }
  if (removes || risks.length > 0) {
    const setting = settings.get(key);
    const body = html`<div class="stack details-tag-text">
      <p>${removes ? `This removes ${name}.` : `This sets ${name} to "${showInvisible(after)}".`} ${reachOf(table, key)}</p>
      ${risks.map((risk) => html`<p>${risk}</p>`)}
      ${setting && html`<p><${ManualLink} page=${setting.manual}>About ${setting.title.toLowerCase()}<//></p>`}
    </div>`;
    const action = removes ? "Remove" : "Apply";
    if (!(await confirm({ title: removes ? "Remove the tag?" : "Apply this change?", body, action, danger: true }))) {
      return false;
    }
  }
  await (removes
    ? changeTable(table, "UntagResource", { TagKeys: [key] })
    : changeTable(table, "TagResource", { Tags: [{ Key: key, Value: after }] }));
  toast(`${removes ? "Removed" : "Saved"} the tag ${name}.`);
  return true;
}

/** @param {{hint: string, value: string, onValue: (value: string) => void}} props */
function RegionChoice({ hint, value, onValue }) {
  // A region may have been linked since the console was opened.
  useLoad(loadConfig, []);
  const chosen = words(value);
  // The tag may name a region that is no longer linked.
  const [initial] = useState(chosen);
  const regions = [...new Set([...config.regions, ...initial])];
  /** @param {string} region */
  const toggle = (region) => onValue(regions.filter((r) => chosen.includes(r) !== (r === region)).join(" "));
  return html`<fieldset>
    <legend>Regions that accept writes</legend>
    ${regions.map(
      (region) => html`<label class="tables-choice" key=${region}>
        <input type="checkbox" checked=${chosen.includes(region)} onChange=${() => toggle(region)} />${region}
      </label>`,
    )}
    <div><small class="muted">${hint}</small></div>
  </fieldset>`;
}

/** @param {{tagKey: string, value: string, onValue: (value: string) => void}} props */
function ValueField({ tagKey, ...control }) {
  const setting = settings.get(tagKey);
  if (!setting) return html`<${Input} label="Value" ...${control} />`;
  const { hint, options } = setting;
  if (tagKey === writeRegionsTag) return html`<${RegionChoice} hint=${hint} ...${control} />`;
  if (!options)
    return html`<${Input} label="Value" hint=${hint} list=${tagKey === countersTag} required ...${control} />`;
  // An earlier release may have stored any value.
  const stored = options.some(([value]) => value === control.value) ? [] : [[control.value, control.value]];
  return html`<${Select} label="Value" hint=${hint} options=${[...options, ...stored]} ...${control} />`;
}

/** @param {{table: Table, tags: Tag[], tag?: Tag, reload: () => void, onClose: () => void}} props tag is the one to edit */
function TagDialog({ table, tags, tag, reload, onClose }) {
  // The key of the chosen setting, or "" for a key that the user types.
  const [kind, setKind] = useState("");
  const [typedKey, setTypedKey] = useState("");
  const [value, setValue] = useState(tag?.Value ?? "");
  const key = tag?.Key ?? (kind || typedKey);
  const setting = settings.get(tag?.Key ?? kind);
  const kinds = [...settings]
    .filter(([name, { automatic }]) => name === kind || (!automatic && tagValue(tags, name) === undefined))
    .map(([name, { title }]) => [name, title]);
  /** @param {string} name */
  const choose = (name) => {
    setKind(name);
    setValue(name === writeRegionsTag ? config.region : (settings.get(name)?.options?.[0]?.[0] ?? ""));
  };
  const save = useAction(async () => {
    if (key === writeRegionsTag && words(value).length === 0) {
      throw new Error("Choose at least one region. Without this tag, all regions accept writes.");
    }
    if (await changeTag(table, key, { shown: tag?.Value, after: value }).finally(reload)) onClose();
  });
  return html`<${Dialog} title=${tag ? "Edit a tag" : "Add a tag"} onClose=${onClose}>
    <${Form} action="Save" submit=${save} onCancel=${onClose}>
      ${!tag && html`<${Select} label="Purpose" options=${[["", "Your own tag"], ...kinds]} value=${kind} onValue=${choose} />`}
      ${
        tag || kind
          ? html`<p class="details-tag-text">Key: <span class="mono">${showInvisible(key)}</span></p>`
          : html`<${Input} label="Key" required value=${typedKey} onValue=${setTypedKey} />`
      }
      <${ValueField} tagKey=${tag?.Key ?? kind} value=${value} onValue=${setValue} />
      <p class="muted">
        ${reachOf(table, key)}${" "}
        ${setting && html`<${ManualLink} page=${setting.manual}>About ${setting.title.toLowerCase()}<//>`}
      </p>
    <//>
  <//>`;
}

/** Lets a narrow column wrap a key after its prefix, instead of within a word. @param {string} key */
const breakable = (key) => key.split(/(?<=:)/).map((part) => html`${part}<wbr />`);

/** @param {{table: Table, load: import("../../lib/load.js").Load<Tag[]>}} props */
export function Tags({ table, load }) {
  const [editing, setEditing] = useState(/** @type {{tag?: Tag} | undefined} */ (undefined));
  const removal = useAction((/** @type {Tag} */ tag) =>
    changeTag(table, tag.Key, { shown: tag.Value }).finally(load.reload),
  );
  /** @type {{title: string, cell: (tag: Tag) => unknown}[]} */
  const columns = [
    { title: "Key", cell: (tag) => html`<span class="details-tag-text">${breakable(showInvisible(tag.Key))}</span>` },
    { title: "Value", cell: (tag) => html`<span class="details-tag-text">${showInvisible(tag.Value)}</span>` },
    {
      title: "Actions",
      cell: (tag) => html`<div class="row">
        <button type="button" aria-label="Edit the tag ${showInvisible(tag.Key)}" onClick=${() => setEditing({ tag })}>Edit</button>
        <button type="button" class="danger" aria-label="Remove the tag ${showInvisible(tag.Key)}" onClick=${() => removal.run(tag)}>Remove</button>
      </div>`,
    },
  ];
  const empty = "No tags. Tags also turn on attribute-level merge, counters and write regions.";
  /** @param {Tag[]} tags */
  const show = (tags) => html`
    <${DataTable} label="Tags" columns=${columns} rows=${tags} rowKey="Key" empty=${empty} />
    ${
      tagValue(tags, countersTag) &&
      !merges(tags) &&
      html`<${Notice} tone="warn">Counters are not summed until you set the conflict resolution to <code>attribute</code>.<//>`
    }
    <${ErrorNotice} error=${removal.error} />`;
  const add = load.data && html`<button type="button" onClick=${() => setEditing({})}>Add tag</button>`;
  return html`<${Panel} title="Tags" actions=${add} load=${load}>${show}<//>
    ${
      editing &&
      html`<${TagDialog} table=${table} tags=${load.data ?? []} tag=${editing.tag} reload=${load.reload}
        onClose=${() => setEditing(undefined)} />`
    }`;
}
