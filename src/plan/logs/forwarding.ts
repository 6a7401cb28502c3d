// The form in which lines go to a receiver, which is Loki's push API, and what its answers mean. Pure.

/** The lines of one instance: its labels, and each line after its time in ns since 1970. */
export interface LogStream {
  stream: Record<string, string>;
  values: [ns: string, text: string][];
}

/** Without `problem`, the receiver has the lines. `is_final`: it would refuse these lines again. */
export interface Delivery {
  problem?: string;
  is_final?: boolean;
}

/** The value of `logReceiverSecret`. */
export interface LogReceiver {
  url: string;
  headers: Record<string, string>;
}

/** A batch is full with this many bytes of JSON. Its last line can add 400 KB. */
export const batchBytes = 500_000;
/** How long a receiver may take to answer. */
export const deliveryMs = 10_000;

/** Interprets the status of a receiver's response. Loki answers 400 for lines that are too old or too long, and keeps the others. */
export function deliveryOf(status: number): Delivery {
  if (status >= 200 && status < 300) return {};
  return { problem: `the receiver answered ${status}`, is_final: status === 400 || status === 413 };
}

/** Returns the time of a line in ns. Within one millisecond, lines count up: receivers sort by time, and Loki drops equal lines of one time. */
export function nanosecondsOf(ms: number, previous = '0'): string {
  const last = BigInt(previous);
  return String(last / 1_000_000n === BigInt(ms) ? last + 1n : BigInt(ms) * 1_000_000n);
}
