// The public interface for applications.
export { callService, type CallAnswer, type CallOptions } from './call.ts';
export { meshFetch } from './fetch.ts';
export { PhotonError } from '#model/core/errors.ts';
