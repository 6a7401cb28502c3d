// Reads the status and the images of volume orders, by which the controller gives an agent work on data. Pure.
import type { VolumeOrder } from '#model/core/generated.ts';

export type OrderStatus = NonNullable<VolumeOrder['status']>;
export type OrderVolume = VolumeOrder['volumes'][number];
export type OrderImage = NonNullable<VolumeOrder['images']>[number];

/** Returns the status that the agent reported for an order's current step; undefined if it has not begun that step. */
export function statusOfStep({ status, step }: VolumeOrder): OrderStatus | undefined {
  return status?.step === step ? status : undefined;
}

/**
 * Returns the images that a node may pull for an order: that of the order's app if it has one, or else the listed ones.
 */
export function imagesOfOrder({ app, images = [] }: VolumeOrder): OrderImage[] {
  if (app?.run.image === undefined) return images;
  return [{ service: app.service, image: app.run.image, ...(app.image_digest && { image_digest: app.image_digest }) }];
}

/** Why a copy is not the current one, or may not be. */
export const markStates = ['incoming', 'leaving', 'outdated'] as const;
export type MarkState = (typeof markStates)[number];

/**
 * Checks whether a volume or directory is the temporary one of a backup or a restore. No service can use a name with
 * this ending.
 */
export function isScratchName(source: string): boolean {
  return /(^|\/\.)photoncloud-scratch-[0-9a-f]{16}\.slot-0$/.test(source);
}
