// Chooses the version of Docker's Engine API for an engine, and recognises its image store. Pure.
import { PhotonError } from '#model/core/errors.ts';

/**
 * The oldest is that of Docker 20.10 and of Podman. The newest is that of the newest engine that the tests boot, Docker
 * 28.5. Before you raise it, read the API's version history for each field that the agent or the CLI reads or sends.
 */
export const spokenApi = { oldest: '1.41', newest: '1.51' } as const;

/** A part of the engine's answer to `GET /version`. */
export interface EngineVersion {
  Version?: string;
  ApiVersion?: string;
  MinAPIVersion?: string;
}

/** Checks whether a version, such as `1.44`, is `least` or a later one. */
export function isAtLeast(version: string, least: string): boolean {
  return version.localeCompare(least, 'en', { numeric: true }) >= 0;
}

/** Returns why PhotonCloud and the engine have no version in common, and what to do; undefined if they have one. */
export function apiMismatchOf(engine: EngineVersion): { message: string; advice: string } | undefined {
  const { oldest, newest } = spokenApi;
  const {
    ApiVersion: maxApi = oldest,
    MinAPIVersion: minApi = maxApi,
    Version: version = 'of an unknown version',
  } = engine;
  const message = `Docker ${version} supports the API versions ${minApi} to ${maxApi}, and PhotonCloud only ${oldest} to ${newest}`;
  if (!isAtLeast(maxApi, oldest)) return { message, advice: 'install Docker 20.10 or newer' };
  if (isAtLeast(newest, minApi)) return undefined;
  return {
    message,
    advice: `upgrade PhotonCloud, or set DOCKER_MIN_API_VERSION=${newest} in the environment of docker.service`,
  };
}

/** An `engine_unreachable` that no retry and no restart fixes. */
export class ApiMismatch extends PhotonError {}

/** Returns the newest version that both sides support. Throws `ApiMismatch` if there is none. */
export function negotiateApi(engine: EngineVersion): string {
  const mismatch = apiMismatchOf(engine);
  if (mismatch) throw new ApiMismatch('engine_unreachable', mismatch.message, { next: mismatch.advice });
  const { ApiVersion: maxApi = spokenApi.oldest } = engine;
  return isAtLeast(maxApi, spokenApi.newest) ? spokenApi.newest : maxApi;
}

/** A part of the engine's answer to `GET /info`. */
export interface StoreInfo {
  DriverStatus?: string[][] | null;
}

/** Checks whether Docker keeps images and containers in containerd, as a new Docker 29 does. */
export function usesContainerdStore({ DriverStatus: rows }: StoreInfo): boolean {
  return (
    rows?.some(([name, value]) => name === 'driver-type' && value?.startsWith('io.containerd.snapshotter.')) === true
  );
}
