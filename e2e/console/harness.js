// What the browser tests import. Nodes and the browser stop when the test file ends.
import { after } from "node:test";
import { closeBrowser } from "./harness/browser.js";
import { nodeLogs, stopNodes } from "./harness/nodes.js";

export { openPage, screenshot, screenshots, shows, signIn } from "./harness/browser.js";
export { Client, eventually } from "./harness/client.js";
export { addNode, admin, startDemo, startDev, startRegions, startServe } from "./harness/nodes.js";

after(() => Promise.all([closeBrowser(), stopNodes()]));
// A fixture that fails outside a test ends the process without running any hook.
process.once("uncaughtExceptionMonitor", () => console.log(nodeLogs()));
