// HTTP fields that belong to the mesh: incoming fields with these names are dropped.
import { errorHeader } from '#client/failures.ts';
import { routeHeader, stickyHeader } from '#model/ingress/route-options.ts';
import type { Dropped } from './headers.ts';

/** SPIFFE id of the caller, set by the callee's mesh agent. */
export const peerHeader = 'x-photoncloud-peer';
/** Names the called service on the control port. */
export const serviceHeader = 'x-photoncloud-service';

export const ownInRequests: Dropped = new Set([peerHeader, routeHeader, serviceHeader, stickyHeader]);
/** An app must not pretend to be a failure of the mesh. */
export const ownInAnswers: Dropped = new Set([errorHeader]);
export const noneDropped: Dropped = new Set();
