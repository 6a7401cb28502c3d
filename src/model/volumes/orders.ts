// Reads orders. Pure.
import type { VolumeOrder } from '#model/core/generated.ts';

export type OrderStatus = NonNullable<VolumeOrder['status']>;
export type OrderVolume = VolumeOrder['volumes'][number];
export type OrderImage = NonNullable<VolumeOrder['images']>[number];

/** What the agent reported about the current step; undefined if it has not begun that step. */
export function statusOfStep({ status, step }: VolumeOrder): OrderStatus | undefined {
  return status?.step === step ? status : undefined;
}

/** The images that the node of an order may pull. */
export function imagesOfOrder({ app, images = [] }: VolumeOrder): OrderImage[] {
  if (app?.run.image === undefined) return images;
  return [{ service: app.service, image: app.run.image, ...(app.image_digest && { image_digest: app.image_digest }) }];
}

/** Why a copy is not the current one, or may not be. */
export const markStates = ['incoming', 'leaving', 'outdated'] as const;
export type MarkState = (typeof markStates)[number];
