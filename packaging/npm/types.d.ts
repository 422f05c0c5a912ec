export interface Options {
  /** A folder with the tables and items that the node starts with. */
  seed?: string;
  /** Further flags for `slipring-node`. */
  args?: string[];
}

export interface Fault {
  kind: "throttle" | "unprocessed" | "conflict" | "drop-reply";
  /** How many requests fail. The default is 1. */
  count?: number;
  /** Only requests for this table fail. */
  table?: string;
  /** Only this operation fails, such as `PutItem`. */
  operation?: string;
}

export interface SlipringNode {
  /** The URL to give to an SDK. */
  readonly endpoint: string;
  /** The address to give to `slipring-admin --connect`. */
  readonly bridge: string;
  /** Takes the node back to its seed, and clears its faults. */
  reset(): Promise<void>;
  /** Makes the next requests fail. */
  inject(fault: Fault): Promise<void>;
  /** Ends the node, which loses its data. */
  stop(): Promise<void>;
}

/** Starts an in-memory node on free ports. It runs until it is stopped or this process ends. */
export function start(options?: Options): Promise<SlipringNode>;

/** The path of a program, by default of `slipring-node`. */
export function programPath(name?: "slipring-node" | "slipring-admin"): string;
