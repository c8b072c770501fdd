// Reads and removes users, keys and policies with the IAM API.
import { ApiError, iam, xmlField } from "../../lib/api.js";
import { repeatable } from "../../lib/repeat.js";
import { session } from "../../lib/session.js";

/**
 * @typedef {{name: string, arn: string, path: string, created: string, inFile: boolean}} User
 * @typedef {{key: string, value: string}} Tag
 * @typedef {{id: string, active: boolean, created: string}} Key
 * @typedef {{name: string, arn: string}} Policy
 */

/** @param {unknown} error @param {string} code */
export const hasCode = (error, code) => error instanceof ApiError && error.code === code;

/** The options of useLoad for a panel of one user. */
export const refreshed = { refresh: 10_000 };

/**
 * Deletes or detaches something.
 * @param {string} action
 * @param {Record<string, string>} parameters
 */
export const removeEntity = (action, parameters) =>
  repeatable(
    [action, parameters],
    () => iam(action, parameters),
    (refusal) => hasCode(refusal, "NoSuchEntity"),
  );

/** Returns the name of the signed-in user, unless that is a role. */
export const ownName = () => /^(?:[^:]*:){5}user\/(?:.*\/)?(.+)$/.exec(session()?.arn ?? "")?.[1];

/** Splits a list into its members, which must not have lists of their own. @param {string} xml */
const members = (xml) => xml.match(/<member>.*?<\/member>/gs) ?? [];

/**
 * Returns the members of all pages of a listing.
 * @param {string} action
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} [signal]
 */
async function list(action, parameters, signal) {
  /** @type {string[]} */
  const all = [];
  let marker = "";
  do {
    const page = await iam(action, { ...parameters, MaxItems: "1000", ...(marker ? { Marker: marker } : {}) }, signal);
    all.push(...members(page));
    marker = xmlField(page, "Marker");
  } while (marker);
  return all;
}

/** @param {string} xml @returns {User} */
const userOf = (xml) => ({
  name: xmlField(xml, "UserName"),
  arn: xmlField(xml, "Arn"),
  path: xmlField(xml, "Path"),
  created: xmlField(xml, "CreateDate"),
  inFile: xmlField(xml, "DefinedInFile") === "true",
});

/** @param {string} xml @returns {Key} */
const keyOf = (xml) => ({
  id: xmlField(xml, "AccessKeyId"),
  active: xmlField(xml, "Status") === "Active",
  created: xmlField(xml, "CreateDate"),
});

/** @param {string} xml @returns {Policy} */
const policyOf = (xml) => ({
  name: xmlField(xml, "PolicyName"),
  arn: xmlField(xml, "PolicyArn") || xmlField(xml, "Arn"),
});

/** @param {AbortSignal} signal */
export const listUsers = async (signal) => (await list("ListUsers", {}, signal)).map(userOf);

/** @param {AbortSignal} signal */
export const listPolicies = async (signal) => (await list("ListPolicies", {}, signal)).map(policyOf);

/** @param {string} UserName @param {AbortSignal} [signal] */
export const listKeys = async (UserName, signal) => (await list("ListAccessKeys", { UserName }, signal)).map(keyOf);

/** @param {string} UserName @param {AbortSignal} [signal] */
export const listAttached = async (UserName, signal) =>
  (await list("ListAttachedUserPolicies", { UserName }, signal)).map(policyOf);

/** Returns the names of a user's inline policies. @param {string} UserName @param {AbortSignal} [signal] */
export const listInline = async (UserName, signal) =>
  (await list("ListUserPolicies", { UserName }, signal)).map((xml) => xmlField(xml, "member"));

/**
 * @param {string} UserName
 * @param {AbortSignal} [signal]
 * @returns {Promise<User & {tags: Tag[]}>}
 */
export async function getUser(UserName, signal) {
  const xml = await iam("GetUser", { UserName }, signal);
  const tags = members(xml).map((tag) => ({ key: xmlField(tag, "Key"), value: xmlField(tag, "Value") }));
  return { ...userOf(xml), tags };
}

/** Returns an inline policy, indented. @param {string} UserName @param {string} PolicyName */
export async function getInline(UserName, PolicyName) {
  const text = decodeURIComponent(xmlField(await iam("GetUserPolicy", { UserName, PolicyName }), "PolicyDocument"));
  const policy = JSON.parse(text);
  // Parsing rounds a long number, which saving would then store.
  return JSON.stringify(policy) === text ? JSON.stringify(policy, null, 2) : text;
}
