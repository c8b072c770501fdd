/// <reference lib="esnext.disposable" />

/**
 * Starts linked regions with their data in memory, and waits until they are ready. The default
 * regions are us-east-1 and eu-west-1. The binary is the one that ROUNDTABLE_BINARY names, or else
 * the packaged one, or else `roundtable` on PATH or in Go's bin folder.
 */
export function start(...regions: string[]): Promise<Roundtable>;
export function start(...regionsAndOptions: [...regions: string[], options: StartOptions]): Promise<Roundtable>;

export interface StartOptions {
  /** Further flags of `roundtable dev`. */
  args?: readonly string[];
  /** Templates, models, seed files or folders. The regions have their tables and items at the start and after each reset. */
  load?: string | readonly string[];
  /** How long to wait until the regions are ready. The default is one minute. */
  timeoutMs?: number;
}

/** Running regions. They stop when this process ends, and do not keep it alive. */
export interface Roundtable extends AsyncDisposable {
  /** The names of the regions. */
  readonly regions: readonly string[];
  /** Whether the process is still running. */
  readonly running: boolean;
  /** The URL of a region, or else the URL that routes each request to the region it is signed for. */
  endpoint(region?: string): string;
  /** The configuration of any client of a region: `new DynamoDBClient(roundtable.config("eu-west-1"))`. */
  config(region: string): ClientConfig;
  /** Cuts the link between two regions, or all links of one. */
  cut(region: string, other?: string): Promise<void>;
  /** Removes cuts and delays: between two regions, of one region, or everywhere. */
  heal(...regions: string[]): Promise<void>;
  /** Delays the link between two regions. Zero removes the delay. */
  delay(region: string, other: string, delayMs: number): Promise<void>;
  /** Waits until every region has all writes, or rejects after the timeout, by default 30 seconds. */
  converge(timeoutMs?: number): Promise<void>;
  /** Moves the clocks of all regions forward, and waits until expired items are deleted. */
  advanceTime(byMs: number): Promise<void>;
  /** Gives a fault to the next request that can have it, in any region. */
  injectFault(kind: FaultKind, options?: FaultOptions): Promise<void>;
  /** Removes the faults that `injectFault` has asked for and that are left. `reset` does that too. */
  clearFaults(): Promise<void>;
  /** The time of the regions, from which to compute TTL values. */
  now(): Promise<Date>;
  /** Deletes all data, heals all links and resets the time. The endpoints stay the same. */
  reset(): Promise<void>;
  /** The last 64 KiB of the process's standard error. */
  logs(): string;
  /** Stops the process and waits for it. Further calls do nothing. */
  stop(): Promise<void>;
}

/** Options for a client of the AWS SDK for JavaScript v3. */
export interface ClientConfig {
  endpoint: string;
  region: string;
  credentials: { accessKeyId: string; secretAccessKey: string };
}

/** Roundtable did not start, cannot be reached or refused a request. */
export class RoundtableError extends Error {
  constructor(message: string, status?: number);
  /** The HTTP status of a refusal, such as 504 if `converge` timed out. */
  readonly status: number | undefined;
}

/** A way in which a request may go wrong on DynamoDB. */
export type FaultKind =
  | "short-page"
  | "empty-page"
  | "unprocessed"
  | "reorder"
  | "stale-read"
  | "throttle"
  | "conflict"
  | "delay"
  | "error-after-write"
  | "late-expiry";

export interface FaultOptions {
  /** Restricts the fault to an operation, such as "PutItem". */
  operation?: string;
  /** Restricts the fault to a table. */
  table?: string;
  /** How many requests get it, by default one. Each retry of an SDK is a request. */
  count?: number;
  /** The duration of a "delay", at most 15 seconds. */
  delayMs?: number;
}
