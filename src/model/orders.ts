// Reads orders. Pure.
import type { VolumeOrder } from './generated.ts';

export type OrderStatus = NonNullable<VolumeOrder['status']>;
export type OrderVolume = VolumeOrder['volumes'][number];

/** What the agent reported about the current step; undefined if it has not begun that step. */
export function statusOfStep({ status, step }: VolumeOrder): OrderStatus | undefined {
  return status?.step === step ? status : undefined;
}
