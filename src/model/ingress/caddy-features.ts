// What a node's Caddy can do that Caddy 2.6 cannot.
import type { CaddyFeature } from '#model/core/generated.ts';

/** `encoder_flush`: it compresses a stream without delaying it. */
export type ProbedFeature = CaddyFeature | 'encoder_flush';

/** Returns the features that a node may report. PhotonCloud 2.0.0 would reject a report with `encoder_flush`. */
export function reportedFeatures(features: readonly ProbedFeature[]): CaddyFeature[] {
  return features.filter((feature) => feature !== 'encoder_flush');
}
