// The "Create table" dialog.
import { config, dynamodb } from "../../lib/api.js";
import { html, useEffect, useRef, useState } from "../../lib/preact.js";
import { describes, repeatable } from "../../lib/repeat.js";
import { navigate, tableHref } from "../../lib/route.js";
import { Badge, Dialog, ManualLink, Notice, toast, useAction } from "../../lib/ui.js";
import { Form, NameInput, Select } from "./controls.js";
import { createTableInput, emptyDefinition, newIndex, streamViews } from "./definition.js";
import { Capacity, IndexFields, Keys } from "./fields.js";
import { addReplica } from "./replicas.js";

/**
 * @typedef {import("./definition.js").Definition} Definition
 * @typedef {import("./definition.js").Index} Index
 * @typedef {import("./replicas.js").Outcome} Outcome
 * @typedef {{definition: Definition, set: (change: Partial<Definition>) => void}} SectionProps
 */

const maxIndexes = 20;
const billingModes = Object.entries({ PAY_PER_REQUEST: "On-demand", PROVISIONED: "Provisioned" });
const streams = [["", "Off"], ...streamViews];

/** @param {SectionProps} props */
function Settings({ definition: d, set }) {
  const hint = d.indexes.length > 0 ? "For the table and each index" : undefined;
  return html`<div class="tables-pair">
    <${Select} label="Billing mode" options=${billingModes} value=${d.billing}
      onValue=${(/** @type {string} */ billing) => set({ billing, replicas: [] })} />
    <${Select} label="Stream" options=${streams} value=${d.stream} onValue=${(/** @type {string} */ stream) => set({ stream })} />
    ${d.billing === "PROVISIONED" && html`<${Capacity} units=${d} hint=${hint} set=${set} />`}
  </div>`;
}

/** @param {SectionProps} props */
function Indexes({ definition: { indexes }, set }) {
  /** @type {(index: Index, i: number) => unknown} */
  const fields = (index, i) => {
    /** @param {Partial<Index>} change */
    const update = (change) =>
      set({ indexes: indexes.map((other) => (other === index ? { ...index, ...change } : other)) });
    return html`<fieldset key=${index.id} class="stack">
      <legend>Index ${i + 1}</legend>
      <${IndexFields} index=${index} set=${update} />
      <div><button type="button" onClick=${() => set({ indexes: indexes.filter((other) => other !== index) })}>Remove index</button></div>
    </fieldset>`;
  };
  return html`${indexes.map(fields)}
    <div>
      <button type="button" disabled=${indexes.length >= maxIndexes} onClick=${() => set({ indexes: [...indexes, newIndex(indexes)] })}>
        Add global secondary index
      </button>
    </div>`;
}

/** @param {SectionProps} props */
function Replicas({ definition: { replicas, billing }, set }) {
  const regions = config.regions.filter((region) => region !== config.region);
  if (regions.length === 0) return null;
  const provisioned = billing === "PROVISIONED";
  /** @param {string} region */
  const toggle = (region) =>
    set({ replicas: regions.filter((other) => replicas.includes(other) !== (other === region)) });
  return html`<fieldset class="stack">
    <legend>Replicas in other regions</legend>
    <div class="row">
      ${regions.map(
        (region) => html`<label class="tables-choice">
          <input type="checkbox" disabled=${provisioned} checked=${replicas.includes(region)} onChange=${() => toggle(region)} />${region}
        </label>`,
      )}
    </div>
    <span class="muted">
      ${
        provisioned
          ? html`A provisioned table <${ManualLink} page="regions/global-tables.md#provisioned-capacity">needs auto scaling<//> before it can have replicas.`
          : "Replicas are added once the table is active. A table with replicas always has a stream."
      }
    </span>
  </fieldset>`;
}

/** @param {{name: string, outcomes: Outcome[], busy: boolean, onRetry: () => void}} props */
function ReplicaOutcomes({ name, outcomes, busy, onRetry }) {
  const badges = {
    waiting: html`<${Badge} tone="neutral">Waiting<//>`,
    added: html`<${Badge} tone="ok">Added<//>`,
    failed: html`<${Badge} tone="bad">Not added<//>`,
    unknown: html`<${Badge} tone="warn">Not confirmed<//>`,
  };
  return html`<div class="stack">
    <${Notice} tone=${busy ? "neutral" : "warn"}>
      Table ${name} was created in ${config.region}${busy ? ". Keep this browser tab open until its replicas have been added." : ", but not all of its replicas were."}
    <//>
    <ul class="tables-outcomes" aria-label="Replicas" aria-live="polite">
      ${outcomes.map((o) => html`<li><strong>${o.region}</strong> ${badges[o.state]} ${o.reason && html`<div class="muted">${o.reason}</div>`}</li>`)}
    </ul>
    <div class="row dialog-actions">
      <a href=${tableHref(name)}>Open table</a>
      <button type="button" class="primary" aria-disabled=${busy} onClick=${onRetry}>Retry</button>
    </div>
  </div>`;
}

/** @param {Definition} definition */
function createTable(definition) {
  const input = createTableInput(definition);
  const { TableName, KeySchema, AttributeDefinitions, GlobalSecondaryIndexes } = input;
  return repeatable(
    ["CreateTable", input],
    () => dynamodb("CreateTable", input),
    async (_, since) => {
      const { Table } = await dynamodb("DescribeTable", { TableName });
      return (
        Table.CreationDateTime * 1000 >= since &&
        describes(Table, { KeySchema, AttributeDefinitions, GlobalSecondaryIndexes })
      );
    },
  );
}

/** @param {{onChange: () => void, onClose: () => void}} props */
export function CreateTable({ onChange, onClose }) {
  const [definition, setDefinition] = useState(emptyDefinition);
  const [created, setCreated] = useState(/** @type {{name: string, outcomes: Outcome[]} | null} */ (null));
  // Closing the dialog does not stop the work. Its result then goes to a toast.
  const open = useRef(true);
  useEffect(
    () => () => {
      open.current = false;
    },
    [],
  );

  const create = useAction(async () => {
    const name = created?.name ?? definition.name;
    /** @type {Outcome[]} */
    const outcomes = [
      ...(created?.outcomes ??
        definition.replicas.map((region) => ({ region, state: /** @type {const} */ ("waiting") }))),
    ];
    if (!created) {
      await createTable(definition).catch((error) => {
        if (!open.current) toast(`Creating table ${name} failed: ${error.message}`);
        throw error;
      });
    }
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.state === "added") continue;
      setCreated({ name, outcomes: [...outcomes] });
      outcomes[i] = await addReplica(name, outcome);
    }
    const missing = outcomes.filter((o) => o.state !== "added").map((o) => o.region);
    if (missing.length === 0) {
      toast(`Created table ${name}.`);
      if (open.current) return navigate(tableHref(name));
    } else if (open.current) {
      setCreated({ name, outcomes });
    } else {
      toast(`Created table ${name}, but adding its replica in ${missing.join(" and ")} failed.`);
    }
    onChange();
  });

  /** @type {SectionProps} */
  const section = { definition, set: (change) => setDefinition((old) => ({ ...old, ...change })) };
  return html`<${Dialog} title="Create table" onClose=${onClose}>
    ${
      created
        ? html`<${ReplicaOutcomes} ...${created} busy=${create.busy} onRetry=${() => create.run()} />`
        : html`<${Form} action="Create" submit=${create} onCancel=${onClose}>
            <${NameInput} label="Table name" autofocus value=${definition.name} onValue=${(/** @type {string} */ name) => section.set({ name })} />
            <${Keys} partition=${definition.partition} sort=${definition.sort} set=${section.set} />
            <${Settings} ...${section} />
            <${Indexes} ...${section} />
            <${Replicas} ...${section} />
          <//>`
    }
  <//>`;
}
