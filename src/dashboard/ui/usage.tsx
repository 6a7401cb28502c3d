// Amounts of CPU, memory and disk space. An unknown amount is a dash, never zero.
import type { ReactNode } from 'react';
import { bytesText } from '#model/core/bytes.ts';

export const unknown = <span className="muted">–</span>;

export const units = {
  cpu_millicores: (amount: number): string =>
    `${Number((amount / 1000).toPrecision(3))} ${amount === 1000 ? 'core' : 'cores'}`,
  memory_bytes: (amount: number): string => bytesText(Math.round(amount)),
};

export function Amount({ of, value }: { of: keyof typeof units; value: number | undefined }): ReactNode {
  return value === undefined ? unknown : units[of](value);
}

/** Shows a share, from 0 to 1, as a bar and a percentage. */
export function Meter({ label, share }: { label: string; share: number | undefined }) {
  if (share === undefined) return unknown;
  const percent = Math.round(share * 100);
  return (
    <span className="meter">
      <span
        role="meter"
        aria-label={label}
        aria-valuenow={Math.min(100, percent)}
        className={percent >= 90 ? 'warn' : undefined}
      >
        <i style={{ width: `${Math.min(100, percent)}%` }} />
      </span>
      {percent}%
    </span>
  );
}
