/// <reference lib="esnext.disposable" />

export interface Options {
  /** A folder with the tables and items that the node starts with. */
  seed?: string;
  /** Values for the parameters and variables of the seed's templates, by their names. */
  seedVars?: Record<string, string>;
  /** Where the stream handlers of the seed's templates are called, such as serverless-offline's Lambda port. */
  lambdaEndpoint?: string | URL;
  /** The HTTP port. The default is a free one. */
  port?: number;
  /** Whether the node answers like DynamoDB Local where that differs from AWS. */
  likeDynamoDBLocal?: boolean;
  /** Further flags for `slipring-node`. */
  args?: string[];
  /** The triggers by their names, or the path of a triggers file. */
  triggers?: Record<string, Trigger> | string;
}

/** The keys are those of a triggers file. */
export interface Trigger {
  table: string;
  /** Where the table's changes are posted as Lambda events. */
  url: string;
  /** `oldest`, which is the default, or a time. */
  start?: string | Date;
  /** Patterns, of which a record must match one. */
  filters?: (object | string)[];
  enabled?: boolean;
  batch_size?: number;
  parallel?: number;
  retries?: number;
  max_age_s?: number;
  bisect?: boolean;
  partial_failures?: boolean;
  failure_url?: string;
  timeout_s?: number;
  bearer_token?: string;
}

export interface Fault {
  kind: "throttle" | "unprocessed" | "conflict" | "drop-reply" | "server-error" | "delay";
  /** How many requests fail. The default is 1. */
  count?: number;
  /** Only requests for this table fail. */
  table?: string;
  /** Only this operation fails, such as `PutItem`. */
  operation?: string;
  /** Only requests with this access key fail. */
  access_key?: string;
  /** For a `delay`: how long the reply waits. */
  delay_ms?: number;
}

export interface Connection {
  /** The URL to give to an SDK. */
  readonly endpoint: string;
  /**
   * Takes the node back to its seed, and clears its faults and the progress of its triggers. With
   * `--separate-databases`, `accessKey` limits the reset to the databases of that key.
   */
  reset(options?: { accessKey?: string }): Promise<void>;
  /** Makes the next requests fail. */
  inject(fault: Fault): Promise<void>;
  /** Waits until all changes so far are delivered. After 30 seconds by default, it rejects with the reason. */
  waitForTriggers(options?: { timeoutMs?: number }): Promise<void>;
}

/** With `await using`, the node stops at the end of its block. */
export interface SlipringNode extends Connection, AsyncDisposable {
  /** The address to give to `slipring-admin --connect`. */
  readonly bridge: string;
  /** Ends the node, which loses its data. */
  stop(): Promise<void>;
}

/** Controls an in-memory node that another process has started. */
export function connect(endpoint: string): Connection;

/** Starts an in-memory node. It runs until it is stopped or this process ends. */
export function start(options?: Options): Promise<SlipringNode>;

/** The path of a program, by default of `slipring-node`. */
export function programPath(name?: "slipring-node" | "slipring-admin"): string;
