// What a node's Caddy can do that Caddy 2.6 cannot.
import type { CaddyFeature } from '#model/core/generated.ts';

/** `encoder_flush`: it compresses a stream without delaying it. */
export type ProbedFeature = CaddyFeature | 'encoder_flush';

/** Returns the features for a node's report. With any other, version 2.0.0 would take the report for invalid. */
export function reportedFeatures(features: readonly ProbedFeature[]): CaddyFeature[] {
  return features.filter((feature) => feature !== 'encoder_flush');
}
