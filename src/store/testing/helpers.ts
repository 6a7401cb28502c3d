// Helpers that the store's tests share.
import type { Log, Store } from '#platform/ports.ts';

/** Records log lines. */
export class TestLog implements Log {
  readonly lines: { level: string; fields: object; message: string }[] = [];
  debug(fields: object, message: string): void {
    this.lines.push({ level: 'debug', fields, message });
  }
  info(fields: object, message: string): void {
    this.lines.push({ level: 'info', fields, message });
  }
  warn(fields: object, message: string): void {
    this.lines.push({ level: 'warn', fields, message });
  }
  error(fields: object, message: string): void {
    this.lines.push({ level: 'error', fields, message });
  }
  child(): Log {
    return this;
  }
}

/** Puts a record that needs a lease, without a running program: the lease lives longer than the test. */
export async function putWithLease(store: Store, key: string, value: object): Promise<void> {
  const lease = await store.leaseGrant(86_400);
  await store.transact([], [{ type: 'put', key, value: JSON.stringify(value), lease }]);
}
